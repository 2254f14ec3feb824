/** While a server has a backlog, operations of different turns wait for a place, and then share a request. */
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningRedis } from "../../../support/servers/redis-server.js";
import { startTcpProxy, type TcpProxy } from "../../../support/servers/tcp-proxy.js";
import { acquire, ALICE, grant, test as baseTest } from "../../../support/kit.js";

const DELAY_MS = 200;
const MAX_IN_FLIGHT = 2;

/** Starts each acquire in a turn of its own. */
async function acquireInTurns(session: BackendSession, prefix: string, count: number) {
  const replies: Promise<unknown>[] = [];
  for (let i = 0; i < count; i++) {
    replies.push(acquire(session, `${prefix}-${i}`).catch((error: unknown) => error));
    await nextTurn();
  }
  return { replies };
}

/** Shows the session one slow reply, and then takes all places with requests whose replies are cut off. */
async function congest(session: BackendSession, proxy: TcpProxy): Promise<void> {
  proxy.delayMs = DELAY_MS;
  await grant(session, "slow");
  proxy.delayMs = 0;
  proxy.cut("to-client");
  await acquireInTurns(session, "ahead", MAX_IN_FLIGHT);
}

async function scriptsRun(server: RunningRedis): Promise<number> {
  const stats = String(await server.cli("INFO", "commandstats"));
  return [...stats.matchAll(/cmdstat_eval(?:sha)?:calls=(\d+)/g)].reduce((sum, [, n]) => sum + Number(n), 0);
}

await describeWithServer("redis-7", "a batch", (serverName) => {
  const test = baseTest.extend<{ redisServer: RunningRedis; via: TcpProxy }>({
    redisServer: async ({ server }, use) => use(await server({ server: serverName })),
    via: async ({ redisServer }, use) => {
      const proxy = await startTcpProxy({ targetPort: redisServer.port });
      await use(proxy);
      await proxy.close();
    },
  });

  test("collects the operations of many turns, in order", async ({ redisServer, via, inService }) => {
    const session = await inService(via);
    await redisServer.cli("CONFIG", "RESETSTAT");
    await congest(session, via);

    await acquireInTurns(session, "held", 20);
    const released = session.release("held-0", ALICE);
    via.heal();

    expect(await released).toBe("released");
    expect(await scriptsRun(redisServer)).toBe(1 + MAX_IN_FLIGHT + 1);
  });

  test("is sent even if no place becomes free", async ({ redisServer, via, inService }) => {
    const session = await inService(via);
    await congest(session, via);

    await acquireInTurns(session, "held", 1);
    await expect.poll(() => redisServer.cli("KEYS", "*held-0}:l"), { timeout: 5_000 }).toHaveLength(1);
  });

  test("is not sent on the next connection", async ({ via, inService }) => {
    const session = await inService(via);
    await congest(session, via);

    const [reply] = (await acquireInTurns(session, "held", 1)).replies;
    via.drop();
    via.heal();

    expect(await reply).toMatchObject({ code: "BACKEND_NOT_CONNECTED", effect: "none" });
    await expect.poll(() => session.inspect("held-0"), { timeout: 5_000 }).toMatchObject({ counter: 0n });
  });

  test("is not sent on a backup connection that replaces its connection", async ({ via, inService }) => {
    const session = await inService(via);
    await congest(session, via);
    via.blackhole();
    via.heal();

    // Acquires keep arriving, so that some are held back when the backup connection wins and the requests in
    // flight fail.
    const old = { isAbandoned: false };
    acquire(session, "lost").catch(() => (old.isAbandoned = true));
    const replies: Promise<unknown>[] = [];
    while (!old.isAbandoned) {
      replies.push(...(await acquireInTurns(session, `held-${replies.length}`, 1)).replies);
      await sleep(1);
    }

    expect((await Promise.all(replies)).filter((reply) => !(reply instanceof Error))).toEqual([]);
  });

  test("is not held back if the server is only far away", async ({ redisServer, via, inService }) => {
    await inService(redisServer);
    via.delayMs = DELAY_MS;
    const session = await inService(via);
    await redisServer.cli("CONFIG", "RESETSTAT");

    await Promise.all((await acquireInTurns(session, "far", 20)).replies);
    expect(await scriptsRun(redisServer)).toBe(20);
  });
});
