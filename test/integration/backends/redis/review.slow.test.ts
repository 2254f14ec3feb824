/** Bugs that a review found, on real servers. */
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import type { AcquireReply } from "../../../../src/core/store/backend.js";
import { LUA } from "../../../../src/backends/redis/lua.js";
import { initServers } from "../../../support/init-servers.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { waitUntil } from "../../../support/servers/wait-until.js";
import { BOB, acquire, eventually, expectFault, grant, test } from "../../../support/kit.js";

await describeWithServer("redis-7", "after a review", () => {
  test("close() waits for a release whose script one server does not know yet", async ({
    servers,
    client,
    locker,
  }) => {
    const group = await servers(3);
    await initServers(group);
    const late = group[2] ?? expect.fail("three servers");
    const clients = group.map((server) => client(server));
    const one = locker({ backends: clients.map((each) => redis(each)), ttlMs: 30_000 });
    const lease = await one.acquire("key");
    const holds = async (): Promise<boolean> => (await late.cli("EXISTS", "ql:{:key}:l")) === 1;
    await waitUntil({ what: "all three to grant", timeoutMs: 5_000 }, holds);
    await late.cli("SCRIPT", "FLUSH");
    await late.freeze();
    expect(await lease.release()).toBe("released");
    const closed = one.close();
    await late.thaw();
    await closed;
    for (const each of clients) each.disconnect();
    expect(await holds()).toBe(false);
  });

  test("a server whose INFO does not name its process is refused", async ({ server, client }) => {
    const c = client(await server());
    const lua = LUA.read.replace("run_id:", "no_such_line:");
    const [, , incarnation, why] = (await c.eval(lua, 1, "ql:meta", "1", "")) as readonly unknown[];
    expect([incarnation, why]).toEqual([null, "INFO reports no run_id"]);
  });

  test("a server that was read-only for a moment is checked before it grants again", async ({
    servers,
    inService,
  }) => {
    const [master, replica] = await servers(2);
    if (master === undefined || replica === undefined) throw new Error("two servers");
    const session = await inService(master);
    await grant(session, "warm");
    const before = await master.cli("CONFIG", "RESETSTAT").then(() => infoCalls(master));
    await master.cli("REPLICAOF", "127.0.0.1", String(replica.port));
    await expectFault(acquire(session, "key", { owner: BOB }), "BACKEND_READONLY");
    await master.cli("REPLICAOF", "NO", "ONE");
    // It may be a new incarnation by now, so the next operation must read first.
    let reply: AcquireReply | undefined;
    await eventually("an answer", async () => (reply = await acquire(session, "key", { owner: BOB })));
    expect(reply?.kind).toBe("quarantined");
    expect(await infoCalls(master)).toBeGreaterThan(before);
  });

  test("a client with `stringNumbers` can release", async ({ servers, client, locker }) => {
    const group = await servers(3);
    await initServers(group);
    const backends = group.map((server) => redis(client(server, { stringNumbers: true })));
    const lease = await locker({ backends }).acquire("key");
    expect(await lease.release()).toBe("released");
  });
});

async function infoCalls(server: { cli(...args: string[]): Promise<unknown> }): Promise<number> {
  return Number(/cmdstat_info:calls=(\d+)/.exec(String(await server.cli("INFO", "commandstats")))?.[1] ?? 0);
}
