/**
 * A busy key on backends like Redis, memcached and etcd: whom its waiters ask, and in which order they are
 * served.
 */
import { describe, expect, test } from "vitest";
import { createStage, startedClient, type Client, type ClientOptions, type Stage } from "../stage.js";

const [REDIS, MEMCACHED, ETCD] = [0, 1, 2];
const WORK_MS = 20;
const FAR_HOPS_MS = [20, 20, 25];

interface Fleet {
  readonly stage: Stage;
  readonly hosts: readonly Client[];
}

async function startFleet(options: ClientOptions = {}, hopsMs = [0.3, 0.5, 3]): Promise<Fleet> {
  const stage = createStage({ polled: [MEMCACHED], durable: [ETCD] });
  const hosts: Client[] = [];
  while (hosts.length < 4) {
    const host = await startedClient(stage, { fanOut: "auto", ttlMs: 30_000, ...options });
    for (const [i, ms] of hopsMs.entries())
      host.links[i]?.setDelay({ toMs: [ms / 2, ms], backMs: [ms / 2, ms] });
    // So that it knows the latencies.
    for (let i = 0; i < 10; i++) await stage.wait(host.locker.withLock("warm", () => stage.time.sleep(250)));
    hosts.push(host);
  }
  return { stage, hosts };
}

/**
 * Makes calls for one key for three seconds. Without `everyMs`, each host calls again as soon as it has
 * released.
 */
async function contend({ stage, hosts }: Fleet, everyMs?: number) {
  const { time } = stage;
  const grants: { readonly calledAtMs: number; readonly waitedMs: number }[] = [];
  const call = ({ locker }: Client): Promise<void> => {
    const calledAtMs = time.trueMs();
    return locker.withLock("busy", () => {
      grants.push({ calledAtMs, waitedMs: time.trueMs() - calledAtMs });
      return time.sleep(WORK_MS);
    });
  };

  const untilMs = time.trueMs() + 3_000;
  const keepCalling = async (host: Client): Promise<void> => {
    const calls: Promise<void>[] = [];
    while (time.trueMs() < untilMs) {
      calls.push(call(host));
      await (everyMs === undefined ? calls.at(-1) : time.sleep(2 * everyMs * hosts.length * time.random()));
    }
    await Promise.all(calls);
  };
  await stage.wait(Promise.all(hosts.map(keepCalling)));

  const overtakers = grants.map(({ calledAtMs }, i) =>
    grants.slice(0, i).filter((each) => each.calledAtMs > calledAtMs),
  );
  return {
    grants: grants.length,
    longestWaitMs: Math.max(...grants.map(({ waitedMs }) => waitedMs)),
    overtakenBy: Math.max(...overtakers.map(({ length }) => length)),
  };
}

/**
 * The number of tickets on each backend, while one host holds a key and the others have been waiting for
 * `forMs`.
 */
async function ticketsAfter({ stage, hosts: [holder, ...waiters] }: Fleet, forMs: number): Promise<number[]> {
  await stage.wait((holder as Client).locker.acquire("held"));
  // Otherwise a waiter could overtake the holder on the slowest backend.
  await stage.time.advance(250);
  for (const { locker } of waiters) locker.acquire("held", { waitMs: 60_000 }).catch(() => undefined);
  await stage.time.advance(forMs);
  const records = await Promise.all([REDIS, MEMCACHED, ETCD].map((i) => stage.session(i).inspect("held")));
  return records.map(({ waiting }) => waiting?.tickets ?? 0);
}

function acquiresOn({ hosts }: Fleet, backend: number): number {
  return hosts.reduce((sum, { links }) => sum + (links[backend]?.calls.acquire ?? 0), 0);
}

describe("while a cheap queue keeps the order", () => {
  test.for([50, 5_000])("the costly one has no tickets after %i ms", async (forMs) => {
    expect(await ticketsAfter(await startFleet(), forMs)).toEqual([3, 0, 0]);
  });

  test("the costly one has no tickets either if all backends are far away", async () => {
    expect(await ticketsAfter(await startFleet({}, FAR_HOPS_MS), 500)).toEqual([3, 0, 0]);
  });

  test("hosts that are far from all backends are served in order", async () => {
    expect((await contend(await startFleet({}, FAR_HOPS_MS))).overtakenBy).toBeLessThanOrEqual(3);
  });

  test("most handovers do without the slow backend", async () => {
    const fleet = await startFleet();
    const before = acquiresOn(fleet, ETCD);
    const { grants } = await contend(fleet, 33);
    expect(acquiresOn(fleet, ETCD) - before).toBeLessThan(grants / 2);
  });

  test("nobody goes around it while it reserves the key for a slow waiter", async () => {
    const { stage, hosts } = await startFleet();
    const [holder, slow, newcomer] = hosts as [Client, Client, Client];
    const order: Client[] = [];
    const call = (host: Client): Promise<unknown> => host.locker.withLock("busy", () => order.push(host));
    const lease = await stage.wait(holder.locker.acquire("busy"));
    const waiting = call(slow);
    // The first attempt of each second asks all members.
    for (const { locker } of [holder, newcomer]) await stage.wait(locker.withLock("free", () => undefined));
    await stage.time.advance(30);

    slow.process.stall(60);
    await stage.wait(lease.release());
    await stage.wait(Promise.all([call(holder), call(newcomer), waiting]));
    expect(order.indexOf(slow)).toBe(0);
  });

  test("hosts that call again at once are served in order", async () => {
    const { grants, overtakenBy } = await contend(await startFleet());
    expect(overtakenBy).toBeLessThanOrEqual(3);
    expect(grants).toBeGreaterThan(110);
  });
});

describe('if fanOut is "all"', () => {
  test("waiters join every queue", async () => {
    expect(await ticketsAfter(await startFleet({ fanOut: "all" }), 500)).toEqual([3, 0, 3]);
  });

  test("they are served in order", async () => {
    expect((await contend(await startFleet({ fanOut: "all" }))).overtakenBy).toBeLessThanOrEqual(3);
  });
});

describe("waiters use the costly queue too", () => {
  test("if they must ask its backend anyway", async () => {
    expect(await ticketsAfter(await startFleet({}, [0.3, 8, 0.5]), 500)).toEqual([3, 0, 3]);
  });

  test("once a host that is far from the cheap queue has taken their turn", async () => {
    const fleet = await startFleet();
    fleet.hosts[0]?.links[REDIS]?.setDelay({ toMs: [10, 20], backMs: [10, 20] });
    expect((await contend(fleet)).overtakenBy).toBeLessThanOrEqual(6);
  });
});
