// Uses the dashboard over HTTP, without a browser.
import { once } from "node:events";
import { request, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import { waitUntil } from "./servers/wait-until.js";

type Headers = Readonly<Record<string, string>>;

/** Unlike `fetch`, this can send any Host or Origin. */
export async function send(
  url: URL,
  method = "GET",
  headers: Headers = {},
): Promise<{ status: number | undefined; headers: IncomingHttpHeaders; body: string }> {
  const sent = request(url, { method, headers, agent: false }).end();
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}

export function urlWith(url: URL, parameters: Record<string, string>): URL {
  const changed = new URL(url);
  for (const [name, value] of Object.entries(parameters)) changed.searchParams.set(name, value);
  return changed;
}

/** Resolves to the page once it has this text. */
export async function pageWith(url: URL, wanted: string, headers: Headers = {}): Promise<string> {
  let page = "";
  await waitUntil(
    { what: wanted, timeoutMs: 30_000, detail: () => page.replace(/^[^]*<main>/, "") },
    async () => {
      page = (await send(url, "GET", headers)).body;
      return page.includes(wanted);
    },
  );
  return page;
}
