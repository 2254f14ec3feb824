/** A proxy for HTTP that can hold up, change and lose single requests and answers. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

export interface Reply {
  readonly status: number;
  readonly date: string | null;
  readonly text: string;
}

/** Answers a request; undefined: the connection breaks. `forward` asks the server, maybe with more fields. */
export type Meddle = (
  request: { readonly operation: string; readonly text: string },
  forward: (more?: object) => Promise<Reply>,
) => Promise<Reply | undefined>;

/** Listens on a free port in front of the server. */
export async function startMeddler(
  server: { readonly port: number },
  meddle: Meddle,
): Promise<{ readonly port: number; close(): void }> {
  const proxy = createServer(async (request, response) => {
    const text = (await buffer(request)).toString();
    const operation = String(request.headers["x-amz-target"]).replace(/^.*\./, "");
    const forward = async (more = {}): Promise<Reply> => {
      const headers = Object.entries(request.headers).filter(
        ([name]) => !/^(host|connection|content-length)$/.test(name),
      );
      const answer = await fetch(`http://127.0.0.1:${server.port}/`, {
        method: "POST",
        headers: Object.fromEntries(headers.map(([name, value]) => [name, String(value)])),
        // dynalite does not check the signature.
        body: JSON.stringify({ ...(JSON.parse(text) as object), ...more }),
      });
      return { status: answer.status, date: answer.headers.get("date"), text: await answer.text() };
    };
    const reply = await meddle({ operation, text }, forward).catch(() => undefined);
    if (reply === undefined) {
      request.socket.resetAndDestroy();
      return;
    }
    response.sendDate = false;
    const date = reply.date === null ? {} : { date: reply.date };
    response
      .writeHead(reply.status, { "content-type": "application/x-amz-json-1.0", ...date })
      .end(reply.text);
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  const close = (): void => {
    proxy.close();
    proxy.closeAllConnections();
  };
  return { port: (proxy.address() as AddressInfo).port, close };
}

/** As DynamoDB refuses a request. */
export function refusal(name: string, message = "no"): Reply {
  const text = JSON.stringify({ __type: `com.amazonaws.dynamodb.v20120810#${name}`, message });
  return { status: 400, date: new Date().toUTCString(), text };
}
