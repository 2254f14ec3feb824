/**
 * Leases that the renewal worker extends while the main thread is blocked
 * (`src/core/locker/renewal-worker/worker-extender.ts`).
 */
import { describe, expect, test } from "vitest";
import { createLockerWith } from "../../../../../src/core/api/create-locker.js";
import {
  WorkerExtender,
  leaseClock,
  LEASE_POLL_INTERVAL_MS,
  openCore,
} from "../../../../../src/core/locker/renewal-worker/worker-extender.js";
import type { HeldLease } from "../../../../../src/core/locker/hold/held-lease.js";
import { LeaseTable } from "../../../../../src/core/locker/renewal-worker/lease-table.js";
import type { RenewalWorker } from "../../../../../src/core/locker/renewal-worker/renewal-worker.js";
import type { LockerCore } from "../../../../../src/core/locker/core.js";
import type { LockerOptions } from "../../../../../src/core/options/locker.js";
import { faulty, type FaultyBackend, type VirtualProcess } from "../../../../../src/testing/index.js";
import type { Lease, Locker } from "../../../../../src/index.js";
import { createStage, makeVolatile, startedClient, warmSpares, type Stage } from "../stage.js";
import { tryWithDetails } from "../../../../tools/try-with-details.js";

const TTL_MS = 2_000;

/** A locker with a renewal worker. `first.stall` blocks its main thread. */
function withThread(
  { time, memoryBackends }: Stage,
  options: Partial<LockerOptions> = {},
  startsInMs = 0,
  canOpen = (): boolean => true,
  openable = memoryBackends.length,
): {
  readonly first: VirtualProcess;
  readonly second: VirtualProcess;
  readonly locker: Locker;
  readonly links: readonly FaultyBackend[];
  readonly unreachable: readonly (string | undefined)[];
  readonly state: () => { readonly isConnected: boolean; readonly isIdle: boolean };
} {
  const [first, second] = [time.process(), time.process()];
  const linksOf = (system: VirtualProcess): readonly FaultyBackend[] =>
    memoryBackends.map((memory) =>
      faulty(memory, { sleep: time.sleep, random: time.random, receive: system.awake }),
    );
  const links = linksOf(second).slice(0, openable);
  const optionsOf = (system: VirtualProcess): LockerOptions => ({
    ttlMs: TTL_MS,
    maxValidityMs: 60_000,
    fanOut: "all",
    ...options,
    backends: system === first ? linksOf(first) : links,
    system,
  });
  const table = new LeaseTable();
  const system = leaseClock(table, second);
  let known: LockerCore | undefined;
  let isConnected = false;
  const unreachable: (string | undefined)[] = [];
  const extender = new WorkerExtender(table, {
    system,
    onUnreachable: (_locker, reason) => unreachable.push(reason),
    async open(_locker, holdsLease) {
      if (known === undefined || !canOpen()) return undefined;
      isConnected = true;
      return {
        close: () => (isConnected = false),
        core: openCore(optionsOf(second), known.membership.quorumConfig, { system, holdsLease }),
      };
    },
  });
  const poll = (): void => {
    extender.poll();
    second.startTimer("watch", LEASE_POLL_INTERVAL_MS, poll);
  };
  const thread: RenewalWorker = {
    keep(core, lease, validUntil) {
      table.aliveAt = core.system.now();
      if (known === undefined) second.startTimer("watch", startsInMs, poll);
      known = core;
      return table.add(1, lease, validUntil);
    },
    alive: (at) => void (table.aliveAt = at),
  };
  const state = () => ({ isConnected, isIdle: extender.isIdle });
  return { first, second, locker: createLockerWith(optionsOf(first), thread), links, unreachable, state };
}

/** The lease of a long-running job that starts by calling `first`. */
function jobOf(locker: Locker, key: string, first: () => void = () => undefined): Promise<Lease> {
  return new Promise((resolve, reject) => {
    const job = (lease: Lease): Promise<never> => {
      first();
      resolve(lease);
      return new Promise(() => undefined);
    };
    locker.withLock(key, job).catch(reject);
  });
}

test.each([500, 4_700])(
  "a lock that was force-released %i ms after the start of a block stays released",
  async (ms) => {
    const stage = createStage();
    const { first, locker } = withThread(stage);
    const lease = await stage.wait(jobOf(locker, "job"));
    await stage.time.advance(100);
    first.stall(6_000);
    await stage.time.advance(ms);
    expect((await stage.owners("job")).filter((owner) => owner !== undefined)).toHaveLength(3);
    const other = stage.client().locker;
    await stage.wait(other.admin.forceRelease("job"));
    await stage.wait(other.withLock("job", () => undefined));
    await stage.time.advance(2_500);
    expect(lease.remainingMs).toBe(0);
    expect(await stage.owners("job")).toEqual([undefined, undefined, undefined]);
  },
);

test("reports once that it can't reach a quorum, and takes that back when it can", async () => {
  const stage = createStage();
  const { first, locker, links, unreachable } = withThread(stage, { ttlMs: 10_000 });
  for (const link of links) link.kill();
  await stage.wait(jobOf(locker, "job", () => first.stall(20_000)));
  await stage.time.advance(3_000);
  expect(unreachable).toEqual([expect.any(String)]);

  for (const link of links) link.revive();
  await stage.time.advance(5_000);
  expect(unreachable).toEqual([expect.any(String), undefined]);
});

test("a lock that was force-released stays released, even if the lease had been extended for longer", async () => {
  const stage = createStage();
  const { first, locker } = withThread(stage);
  const lease = await stage.wait(jobOf(locker, "job"));
  await stage.wait(lease.extend({ ttlMs: 20_000 }));
  first.stall(25_000);
  await stage.time.advance(8_000);
  await stage.wait(stage.client().locker.admin.forceRelease("job"));
  await stage.time.advance(18_000);
  expect(lease.remainingMs).toBe(0);
  expect(await stage.owners("job")).toEqual([undefined, undefined, undefined]);
});

test.each([2, 3])(
  "a lease does not come back after its successor, if %i servers were partitioned and the worker started late",
  async (n) => {
    const stage = createStage();
    const { first, locker, links } = withThread(stage, { ttlMs: 4_000 }, 1_500);
    const cutOff = links.slice(0, n);
    for (const link of cutOff) link.hang();
    const lease = await stage.wait(jobOf(locker, "job", () => first.stall(6_000)));
    await stage.wait(stage.client().locker.withLock("job", { waitMs: 10_000 }, () => undefined));
    for (const link of cutOff) {
      link.kill();
      link.revive();
      link.resume();
    }
    await stage.time.advance(2_500);
    expect(lease.remainingMs).toBe(0);
  },
);

test("a server that was not asked for the lock replaces one that dies, and is asked to release it", async () => {
  const stage = createStage();
  const { first, locker, links } = withThread(stage, { fanOut: "auto" });
  for (const key of ["a", "b", "c"]) await stage.wait(locker.withLock(key, () => undefined));
  let job: Promise<unknown> = Promise.resolve();
  const begins = new Promise<void>((resolve) => {
    // The job blocks in its first tick, before the third server is asked, and then finishes.
    job = locker.withLock("job", () => {
      first.stall(9_000);
      resolve();
      return first.awake();
    });
  });
  await stage.wait(begins);
  const owners = await stage.owners("job");
  expect(owners.filter((owner) => owner === undefined)).toHaveLength(1);
  links[owners.findIndex((owner) => owner !== undefined)]?.kill();
  await stage.wait(job);
  expect(await stage.owners("job")).toEqual([undefined, undefined, undefined]);
});

test.each([1, 3])("a job that blocks keeps its lock if all servers (%i) restart empty", async (n) => {
  const stage = createStage({ n });
  makeVolatile(stage);
  const { first, locker } = withThread(stage, { ttlMs: 10_000 });
  const lease = await stage.wait(jobOf(locker, "job"));
  first.stall(40_000);
  await stage.time.advance(1_500);
  for (const memory of stage.memoryBackends) memory.restart("lost");
  const refused = await stage.error(stage.client().locker.acquire("job", { waitMs: 10_000 }));
  expect(refused.code).toBe("LOCK_HELD");
  await stage.time.advance(40_000);
  expect(lease.remainingMs).toBeGreaterThan(0);
});

test("a host that was suspended while a job blocked repairs no server on the strength of expired leases", async () => {
  const stage = createStage();
  makeVolatile(stage);
  const { first, second, locker } = withThread(stage, { ttlMs: 10_000 });
  await stage.wait(jobOf(locker, "job"));
  first.stall(60_000);
  await stage.time.advance(3_000);
  for (const process of [first, second]) process.suspend(30_000);
  await stage.time.advance(29_900);
  for (const memory of stage.memoryBackends) memory.restart("lost");
  const next = await stage.wait(stage.client().locker.acquire("job", { waitMs: 10_000 }));
  expect(next.remainingMs).toBeGreaterThan(0);
});

test("a job that blocks keeps its lock while three servers become five", async () => {
  const stage = createStage({ n: 5 });
  const quick = { maxValidityMs: 2_000, clockSkewMs: 0 } as const;
  await stage.wait(stage.client({ ...quick, of: [0, 1, 2] }).locker.withLock("warm", () => undefined));
  const { first, locker } = withThread(stage, quick);
  const lease = await stage.wait(jobOf(locker, "job"));
  await stage.time.advance(100);
  first.stall(60_000);
  await stage.time.advance(10_000);
  expect((await stage.owners("job")).filter((owner) => owner !== undefined)).toHaveLength(5);
  const other = stage.client(quick).locker;
  await stage.wait(other.admin.changeServers());
  await stage.time.advance(5_000);
  const next = await stage.wait(tryWithDetails(other, "job"));
  expect(next.acquired).toBe(false);
  await stage.time.advance(60_000);
  expect(lease.remainingMs).toBeGreaterThan(0);
});

test("keeps a long lock's lease valid during a block, without extending it on every poll", async () => {
  const stage = createStage();
  const { first, locker, links } = withThread(stage, { ttlMs: 3_600_000, maxValidityMs: 10_000 });
  const lease = await stage.wait(jobOf(locker, "k"));
  first.stall(60_000);
  await stage.time.advance(60_100);

  expect(lease.remainingMs).toBeGreaterThan(0);
  expect(lease.remainingMs).toBeLessThan(10_000);
  expect((await stage.session(0).inspect("k")).lock?.remainingMs).toBeGreaterThan(3_590_000);
  expect(links[0]?.calls.extend).toBeLessThan(20);
});

test("keeps the permit of a job that blocks", async () => {
  const stage = createStage();
  const { first, locker } = withThread(stage);
  const job = async (): Promise<string> => {
    first.stall(5 * TTL_MS);
    await first.awake();
    return "kept";
  };
  expect(await stage.wait(locker.semaphore("exports", { permits: 2 }).withPermit(job))).toBe("kept");
});

test("after the last lease, the worker closes its connections, and only then may sleep", async () => {
  const stage = createStage();
  const { first, locker, state } = withThread(stage);
  const lease = await stage.wait(jobOf(locker, "job"));
  first.stall(4_000);
  await stage.time.advance(4_100);
  await stage.wait(lease.release());
  expect(state()).toEqual({ isConnected: true, isIdle: false });
  await stage.time.advance(11_000);
  expect(state()).toEqual({ isConnected: false, isIdle: false });
  await stage.time.advance(10_000);
  expect(state()).toEqual({ isConnected: false, isIdle: true });
});

test("the worker renews a long lock to its full TTL", async () => {
  const stage = createStage();
  const { first, locker } = withThread(stage, { ttlMs: 60_000, maxValidityMs: 5_000 });
  await stage.wait(jobOf(locker, "job"));
  first.stall(40_000);
  await stage.time.advance(39_000);
  expect((await stage.session(0).inspect("job")).lock?.remainingMs).toBeGreaterThan(55_000);
});

test.each([
  [9_900, true],
  [10_000 + 2 * TTL_MS, false],
  [600_000, false],
])(
  "with maxBlockMs of ten seconds, a job that blocks for %i ms keeps its lock: %s",
  async (blockMs, isKept) => {
    const stage = createStage();
    const { first, locker } = withThread(stage, { maxBlockMs: 10_000 });
    const warnings: string[] = [];
    locker.on("warning", ({ code, message }) => code === "EVENT_LOOP_BLOCKED" && warnings.push(message));
    const lease = await stage.wait(jobOf(locker, "job"));
    first.stall(blockMs);
    await stage.time.advance(blockMs + 1);

    expect(lease.remainingMs > 0).toBe(isKept);
    expect((await stage.owners("job")).includes(undefined)).toBe(!isKept);
    expect(warnings).toEqual([expect.stringContaining("this process was stalled")]);
    if (!isKept) expect(lease.signal.reason).toMatchObject({ blockedMs: expect.closeTo(blockMs, -4) });
  },
);

describe("an extension of the worker that is still on its way when the block ends", () => {
  /**
   * Resolves when the block ends. The worker's extension then still has to recreate the lock on the third
   * server.
   */
  async function blockedJob() {
    const stage = createStage();
    const { first, locker, links } = withThread(stage, { ttlMs: 10_000 });
    const lease = await stage.wait(jobOf(locker, "job"));
    await stage.wait(stage.session(2).forceRelease("job"));
    first.stall(5_600);
    await stage.time.advance(2_000);

    links[2]?.setDelay({ toMs: [700, 700], backMs: [20, 20] });
    await stage.wait(first.awake());
    return { stage, lease: lease as HeldLease, link: links[2] as FaultyBackend };
  }

  test("leaves no orphan if the lease is released", async () => {
    const { stage, lease } = await blockedJob();
    void lease.release();
    await stage.time.advance(4_000);
    expect(await stage.owners("job")).toEqual([undefined, undefined, undefined]);
  });

  test("leaves no orphan either if its reply is lost", async () => {
    const { stage, lease, link } = await blockedJob();
    // A write that hadn't left yet would end with the release.
    const writes = link.calls.write;
    while (link.calls.write === writes) await stage.time.advance(10);
    await stage.wait(lease.release());
    while ((await stage.owners("job"))[2] === undefined) await stage.time.advance(10);
    link.kill();
    link.revive();
    await stage.time.advance(4_000);
    expect(await stage.owners("job")).toEqual([undefined, undefined, undefined]);
  });

  test.each<[string, (lease: HeldLease) => void]>([
    ["lost", (lease) => lease.lose("expired")],
    ["abandoned", (lease) => lease.abandon()],
  ])("frees no lock if the lease is only %s", async (_, end) => {
    const { stage, lease } = await blockedJob();
    end(lease);
    await stage.time.advance(4_000);
    expect(await stage.owners("job")).not.toContain(undefined);
  });
});

test("a job that blocks still repairs empty servers after its host's wall clock has jumped", async () => {
  const stage = createStage();
  makeVolatile(stage);
  const { first, second, locker } = withThread(stage, { ttlMs: 30_000 });
  await stage.wait(jobOf(locker, "job"));
  first.stall(40_000);
  await stage.time.advance(2_000);
  for (const process of [first, second]) process.jumpWall(5_000);
  await stage.time.advance(1_000);

  for (const memory of stage.memoryBackends) memory.restart("lost");
  const refused = await stage.error(stage.client().locker.acquire("job", { waitMs: 10_000 }));
  expect(refused.code).toMatch(/LOCK_HELD|QUARANTINED/);
});

test.each([
  [1, true],
  [Infinity, false],
])("a worker that fails %d times to open a locker keeps its lease: %s", async (failures, keepsLease) => {
  const stage = createStage();
  let opens = 0;
  const { first, locker } = withThread(stage, {}, 0, () => ++opens > failures);
  const lease = await stage.wait(jobOf(locker, "job"));
  first.stall(3 * TTL_MS);
  await stage.time.advance(120_000);
  expect(lease.remainingMs > 0).toBe(keepsLease);
});

test.each([
  { failed: 0, keepsLease: true },
  { failed: 1, keepsLease: false },
])(
  "a worker that can open three of five backends needs all three: $failed failed",
  async ({ failed, keepsLease }) => {
    const stage = createStage({ n: 5 });
    await startedClient(stage, { of: [0] });
    await warmSpares(stage, {});
    const { first, locker, links } = withThread(stage, {}, 0, () => true, 3);
    for (const link of links.slice(1, 1 + failed)) link.kill();

    const lease = await stage.wait(jobOf(locker, "job", () => first.stall(3 * TTL_MS)));
    await stage.time.advance(3 * TTL_MS + 100);
    expect(lease.remainingMs > 0).toBe(keepsLease);
  },
);
