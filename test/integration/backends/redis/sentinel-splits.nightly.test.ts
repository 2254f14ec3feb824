/** A group of three Sentinels, some of which die, hang or are cut off. */
import { Redis, type RedisOptions } from "ioredis";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import type { Backend, BackendSession } from "../../../../src/core/store/backend.js";
import {
  eventualFault,
  eventually,
  putInService,
  starting,
  test as plainTest,
} from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startOneSentinel, startReplica } from "../../../support/servers/redis-groups.js";
import type { RunningRedis } from "../../../support/servers/redis-server.js";

interface Port {
  readonly port: number;
}
type Three = readonly [RunningRedis, RunningRedis, RunningRedis];
type Watch = (primary: Port, downAfterMs: number, ...lines: readonly string[]) => Promise<Three>;

const HOST = "127.0.0.1";
/** So long that `SENTINEL CKQUORUM` notices nothing during a test. */
const NEVER_DOWN_MS = 120_000;

const test = plainTest
  .extend<{ sentinel: typeof startOneSentinel }>({ sentinel: starting(startOneSentinel) })
  .extend<{ watch: Watch }>({
    watch: ({ sentinel }, use) =>
      use(async ({ port }, downAfterMs, ...lines) => {
        const conf = [
          `sentinel monitor main ${HOST} ${port} 2`,
          `sentinel down-after-milliseconds main ${downAfterMs}`,
          "sentinel failover-timeout main 3000",
          ...lines,
        ];
        const all = await Promise.all([sentinel(conf), sentinel(conf), sentinel(conf)]);
        for (const each of all) {
          await eventually("it is connected to its peers", async () => {
            const peers = (await each.cli("SENTINEL", "SENTINELS", "main")) as unknown[];
            return peers.length === 2 && !String(peers).includes("disconnected");
          });
        }
        return all;
      }),
  });

function via(listed: readonly Port[], options: Pick<RedisOptions, "natMap"> = {}): Backend {
  const sentinels = listed.map(({ port }) => ({ host: HOST, port }));
  return redis(new Redis({ sentinels, name: "main", lazyConnect: true, ...options }));
}

/** Sends requests until the primary has been up for eight more seconds, which outlasts any confirmation. */
async function expectNoInterruption(opened: BackendSession, primary: RunningRedis): Promise<void> {
  const seconds = async (): Promise<number> => Number(((await primary.cli("TIME")) as string[])[0]);
  const until = (await seconds()) + 8;
  const faults: unknown[] = [];
  await eventually("the time has passed", async () => {
    await opened.status().catch((fault: unknown) => faults.push(fault));
    return (await seconds()) >= until;
  });
  expect(faults).toEqual([]);
}

await describeWithServer("redis-7", "a group of three Sentinels", () => {
  test("ends a lease that is cut off with the old primary before the new one grants its lock", async ({
    server,
    proxyTo,
    watch,
    locker,
    after,
  }) => {
    const primary = await server();
    const toPrimary = await proxyTo(primary);
    const replica = await startReplica({ ...primary, port: toPrimary.port });
    after(() => replica.stop());
    const sentinels = await watch(toPrimary, 1_000);
    const doors = await Promise.all(sentinels.map(proxyTo));
    const detours = new Map([
      [toPrimary.port, primary.port],
      ...sentinels.map(({ port }, i) => [port, doors[i]?.port] as const),
    ]);
    const natMap = (address: string) => ({
      host: HOST,
      port: detours.get(Number(address.split(":")[1])) ?? 0,
    });

    // The longest lease that a quarantine has to outlast.
    const settings = { listId: "app", ttlMs: 4_000, maxValidityMs: 4_000, clockSkewMs: 1_000 };
    const first = locker({ ...settings, backends: [via(doors, { natMap })] });
    const second = locker({ ...settings, backends: [via(sentinels)] });
    for (const each of [first, second]) each.on("warning", () => undefined);
    await first.admin.bootstrap();
    const lease = await first.acquire("import", { keepAlive: true });

    for (const proxy of [toPrimary, ...doors]) proxy.cut();
    await second.acquire("import", { waitMs: 40_000 });
    expect(lease.remainingMs).toBe(0);
  });

  test("isn't used through a Sentinel that has lost its majority, until that is back", async ({
    server,
    watch,
    session,
  }) => {
    const [alone, ...others] = await watch(await server(), NEVER_DOWN_MS);
    const opened = session(via([alone]));
    await putInService(opened);

    await Promise.all(others.map((each) => each.freeze()));
    await eventualFault(() => opened.status(), "BACKEND_NOT_CONNECTED");
    await Promise.all(others.map((each) => each.thaw()));
    await eventually("connected again", () => opened.status());
  });

  test("works again after the reset that its error advises", async ({ server, watch, session }) => {
    const [alone, ...others] = await watch(await server(), NEVER_DOWN_MS);
    await Promise.all(others.map((each) => each.kill()));
    const opened = session(via([alone]));
    await eventualFault(() => opened.status(), "BACKEND_NOT_CONNECTED", /majority.*SENTINEL RESET main/);

    await alone.cli("SENTINEL", "RESET", "main");
    await eventually("connected", () => opened.status());
  });

  test.for(["kill", "freeze"] as const)(
    "fails no request if the Sentinel in use is lost: %s",
    async (fault, { server, watch, session }) => {
      const primary = await server();
      const [used] = await watch(primary, 1_000);
      const opened = session(via([used]));
      await putInService(opened);

      await used[fault]();
      await expectNoInterruption(opened, primary);
    },
  );

  test("fails no request if one is lost behind a Service address, and the others' own are out of reach", async ({
    server,
    proxyTo,
    watch,
    session,
  }) => {
    const primary = await server();
    const [used, next] = await watch(primary, 1_000);
    const [service, nowhere] = [await proxyTo(used), await proxyTo(used)];
    nowhere.cut();
    const natMap = (address: string) =>
      address.endsWith(`:${primary.port}`) ? null : { host: HOST, port: nowhere.port };
    const opened = session(via([service], { natMap }));
    await putInService(opened);

    service.targetPort = next.port;
    await used.kill();
    await expectNoInterruption(opened, primary);
  });
});
