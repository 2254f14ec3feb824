/** A process makes thousands of reads at once, while it holds one lock and keeps taking another. */
import { expect } from "vitest";
import { openLocker } from "../../../../src/config/index.js";
import type { Locker } from "../../../../src/index.js";
import { figure, test } from "../../../support/kit.js";
import { describeWithAllServers } from "../../../support/servers/needs.js";
import { startRedis } from "../../../support/servers/start-redis.js";
import { startServer } from "../../../support/servers/start-server.js";

const MIXED = ["redis-7", "etcd-3.5", "memcached-1.6.38"] as const;
const SETUPS = [
  { setup: "one Redis", names: ["redis-7"] },
  { setup: "three Redis", names: ["redis-7", "redis-7", "redis-7"] },
  { setup: "PostgreSQL", names: ["postgres"] },
  { setup: "a mixed quorum", names: MIXED },
  { setup: "a mixed quorum whose memcached hangs", names: MIXED, hangs: 2 },
] as const;
const READS = 2_000;
const HELD = 7;

/** Each resolves to true if it has found the key of this number locked. */
const ASK = {
  isLocked: (locker, i) => locker.isLocked(`document:${i}:`),
  getHolder: async (locker, i) => (await locker.getHolder(`document:${i}:`))?.label === "page",
  async inspect(locker, i) {
    const { state } = await locker.admin.inspect(`document:${i}:`);
    expect(state).not.toBe("unknown");
    return state === "held";
  },
  async list(locker, i) {
    const listing = locker.admin.list({ prefix: `document:${i}:` });
    const states = [];
    for await (const { state } of listing) states.push(state);
    expect(listing.coverage.complete).toBe(true);
    return states.includes("held");
  },
} satisfies Record<string, (locker: Locker, i: number) => Promise<boolean>>;

const MIXES = { isLocked: [ASK.isLocked], "all kinds": [...Object.values(ASK), ASK.isLocked, ASK.getHolder] };

await describeWithAllServers([...MIXED, "postgres"], "2,000 reads at once", () => {
  test.for(SETUPS)(
    "are answered on $setup, and no lock fails",
    { timeout: 180_000 },
    async (row, { after }) => {
      const servers = await Promise.all(row.names.map((name) => startServer(name)));
      for (const server of servers) after(() => server.stop());
      const backends = servers.map(({ url }) => url);
      const locker = await openLocker({ backends, label: "page" });
      after(() => locker.close());
      locker.on("warning", () => undefined);
      await locker.admin.bootstrap();
      const lease = await locker.acquire(`document:${HELD}:`, { ttlMs: 5_000, keepAlive: true });

      const troubles: unknown[] = [];
      locker.on("atRisk", (event) => troubles.push(event));
      if ("hangs" in row) await servers[row.hangs]?.freeze();
      else locker.on("backendError", (event) => troubles.push(event));

      for (const [mix, asks] of Object.entries(MIXES)) {
        const startedAtMs = performance.now();
        const state = { isAsking: true };
        const answers = Promise.all(
          Array.from({ length: READS }, (_, i) => asks[i % asks.length]?.(locker, i) ?? expect.fail()),
        ).finally(() => (state.isAsking = false));

        let slowestLockMs = 0;
        const locking = async (): Promise<void> => {
          do {
            const askedAtMs = performance.now();
            expect(await locker.tryWithLock(`cart:${askedAtMs}`, () => "ran")).toEqual({ result: "ran" });
            slowestLockMs = Math.max(slowestLockMs, performance.now() - askedAtMs);
          } while (state.isAsking);
        };
        const [found] = await Promise.all([answers, locking()]);
        const tookMs = performance.now() - startedAtMs;
        figure(
          `${READS} reads on ${row.setup}, ${mix}`,
          `${tookMs.toFixed(0)} ms, slowest lock ${slowestLockMs.toFixed(0)} ms`,
        );

        expect(found.flatMap((isLocked, i) => (isLocked ? [i] : []))).toEqual([HELD]);
        const again = await Promise.all(asks.map((ask) => ask(locker, HELD)));
        expect(again).not.toContain(false);
      }
      expect([lease.signal.aborted, troubles]).toEqual([false, []]);
    },
  );

  test("on Redis, isLocked reads one key, and inspect reads all of its keys in one script", async ({
    after,
  }) => {
    const server = await startRedis();
    after(() => server.stop());
    const locker = await openLocker({ backends: [server.url] });
    after(() => locker.close());
    await locker.admin.bootstrap();

    const costOf = async (ask: () => Promise<unknown>): Promise<{ keys: number; scripts: number }> => {
      await server.cli("CONFIG", "RESETSTAT");
      await ask();
      const stats = String(await server.cli("INFO", "commandstats"));
      const calls = (name: string): number =>
        Number(new RegExp(`cmdstat_${name}:calls=(\\d+)`).exec(stats)?.[1] ?? 0);
      // Each key that is read has its wait queue read once.
      return { keys: calls("zrange"), scripts: calls("eval") + calls("evalsha") };
    };
    expect(await costOf(() => locker.isLocked("k"))).toEqual({ keys: 1, scripts: 1 });
    expect(await costOf(() => locker.admin.inspect("k"))).toEqual({ keys: 117, scripts: 1 });
  });
});
