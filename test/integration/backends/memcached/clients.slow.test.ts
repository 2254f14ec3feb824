/** Clients that users pass, stored items, and the clock. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { pipeline } from "node:stream";
import { Client, Server } from "memjs";
import { expect } from "vitest";
import { memcached } from "../../../../src/backends/memcached.js";
import { SameBackendError } from "../../../../src/core/errors/errors.js";
import { initServers } from "../../../support/init-servers.js";
import { grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { textCall } from "../../../support/servers/text-call.js";
import { test, TTL_MS } from "./kit.js";

const NAME = "memcached-1.6.38";
const MORE = { ttlMs: TTL_MS };
const SHORT = { ttlMs: 5_000, maxValidityMs: 6_000, clockSkewMs: 500, waitMs: 20_000 };

const say = (server: { readonly port: number }, question: string, end: string): Promise<string> =>
  textCall({ port: server.port, timeoutMs: 1_000, end }, question);

await describeWithServer(NAME, "a client of the user's own", () => {
  test("works beside the backend, and is neither closed nor changed", async ({ server, client, locker }) => {
    const three = await Promise.all([0, 1, 2].map(() => server(NAME)));
    const clients = three.map((each) => client(each));
    await initServers(three, SHORT);
    const [own] = clients;
    if (own === undefined) throw new Error("no client");
    const before = JSON.stringify([own.options, own.servers.map(({ host, port }) => [host, port])]);
    await own.set("theirs", "before");
    const [first, second] = [0, 1].map(() =>
      locker({ ...SHORT, backends: clients.map((each) => memcached(each)) }),
    );
    const [lease] = await Promise.all([
      first?.acquire("k"),
      ...Array.from({ length: 50 }, (_, i) => own.set(`theirs:${i}`, String(i))),
    ]);
    await lease?.release();
    await first?.close();
    const again = await second?.acquire("k");
    expect(again?.token).toBeGreaterThan(lease?.token ?? 0n);
    await again?.release();
    await second?.close();
    expect(String((await own.get("theirs")).value)).toBe("before");
    expect(String((await own.get("theirs:49")).value)).toBe("49");
    expect(JSON.stringify([own.options, own.servers.map(({ host, port }) => [host, port])])).toBe(before);
  });

  test("all lockers share one connection, which is closed with the last of them", async ({
    server,
    client,
    session,
  }) => {
    const running = await server(NAME);
    const own = client(running);
    const connections = async (): Promise<number> => {
      const stats = await say(running, "stats\r\n", "END\r\n");
      // Without the one that asks.
      return Number(/curr_connections (\d+)/.exec(stats)?.[1]) - 1;
    };
    // The server takes a moment to notice that earlier connections have closed.
    const none = 0;
    await expect.poll(connections, { timeout: 1_000 }).toBe(none);
    const sessions = [0, 1, 2].map(() => session(memcached(own)));
    await Promise.all(sessions.map((each) => each.status()));
    await expect.poll(connections, { timeout: 1_000 }).toBe(none + 1);
    await sessions[0]?.close();
    await sessions[1]?.close();
    await sessions[2]?.status();
    await sessions[2]?.close();
    await expect(sessions[2]?.status()).rejects.toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
    await expect.poll(connections, { timeout: 1_000 }).toBe(none);
  });

  test("one server with two prefixes is refused as two backends", async ({ server, client, locker }) => {
    const running = await server(NAME);
    const backends = ["a", "b", "c"].map((prefix) => memcached(client(running), { prefix, name: prefix }));
    await expect(locker({ ...SHORT, backends }).acquire("k")).rejects.toThrow(SameBackendError);
  });

  test("may use a Unix socket, whose path is then its name and its address", async ({
    server,
    session,
    after,
  }) => {
    const { port } = await server(NAME);
    const path = `${tmpdir()}/quorum-lock-memcached-${process.pid}.sock`;
    const proxy = createServer((socket) =>
      pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined),
    );
    await once(proxy.listen(path), "listening");
    after(() => proxy.close());

    const at = (where?: string) =>
      memcached(new Client([new Server(undefined as never, where as never)], {}));
    await putInService(session(at(path)));
    expect(at(path).address).not.toBe(at("/run/another.sock").address);
    expect([at(path).name, at().name]).toEqual([`memcached:${path}`, "memcached:localhost:11211"]);
  });

  test("keys that memcached does not accept are hashed", async ({ server, inService }) => {
    const running = await server(NAME);
    const session = await inService(running);
    await grant(session, "plain/key:1", MORE);
    expect(await say(running, "get ql:k:plain/key:1\r\n", "END\r\n")).toContain('"key":"plain/key:1"');
    for (const key of ["with space", "é", "x".repeat(512), "line\nbreak"]) await grant(session, key, MORE);
    expect(await say(running, "get ql:k:with\r\n", "END\r\n")).toBe("END\r\n");
  });
});
