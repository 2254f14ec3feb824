/** Only a call whose token etcd has refused is repeated, and only on the same connection. */
import { once } from "node:events";
import { connect, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { expect } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import { acquire, eventually, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { looking, test, TTL_MS } from "./kit.js";

const REFUSAL = {
  ":status": 200,
  "content-type": "application/grpc",
  "grpc-status": "16",
  "grpc-message": "etcdserver: invalid auth token",
};

await describeWithServer("etcd-3.5", "a proxy that retires its connection", () => {
  test("gets no second copy of the call that it has just refused", async ({
    server,
    client,
    session,
    after,
  }) => {
    const running = await server("etcd-3.5", { args: ["--bcrypt-cost", "4"] });
    const admin = looking(running);
    after(() => admin.close());
    await admin.auth.userAdd({ name: "root", password: "root" });
    await admin.auth.userGrantRole({ user: "root", role: "root" });
    await admin.auth.authEnable();

    const upstream = connect(`http://127.0.0.1:${running.port}`).on("error", () => undefined);
    after(() => upstream.destroy());
    function forward(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
      const call = stream.pipe(upstream.request({ ...headers })).on("error", () => undefined);
      let trailers = {};
      call.on("trailers", (received) => (trailers = received));
      call.on("response", (response) => {
        if (stream.destroyed) return;
        if ("grpc-status" in response) return stream.respond({ ...response }, { endStream: true });
        stream.respond({ ...response }, { waitForTrailers: true });
        call.pipe(stream.on("wantTrailers", () => stream.sendTrailers({ ...trailers })));
      });
    }

    let refused: number | undefined;
    const proxy = createServer().on("stream", (stream, headers) => {
      stream.on("error", () => undefined);
      if (refused === undefined || !headers[":path"]?.endsWith("/Txn")) return forward(stream, headers);
      refused++;
      stream.resume().session?.goaway(0, stream.id);
      // The client must learn that the connection is retired while the call is still in flight.
      stream.session?.ping(() => stream.destroyed || stream.respond(REFUSAL, { endStream: true }));
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    after(() => void proxy.close());

    const { port } = proxy.address() as AddressInfo;
    const opened = session(
      etcd(client({ ...running, port }, { auth: { username: "root", password: "root" } })),
    );
    await eventually("its password is accepted", () => opened.status());
    await putInService(opened);

    refused = 0;
    await expect(acquire(opened, "k", { ttlMs: TTL_MS })).rejects.toThrow(/connection/);
    expect(refused).toBe(1);
  });
});
