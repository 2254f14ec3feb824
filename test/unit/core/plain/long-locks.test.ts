/** Locks whose TTL exceeds `maxValidityMs`, in every call that takes a TTL. */
import { describe, expect, test } from "vitest";
import type { Lease, Locker } from "../../../../src/index.js";
import { startedStage, type Client, type ClientOptions, type Stage } from "../locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

const MAX_VALIDITY_MS = 30_000;
const TTL_MS = 120_000;
const DAY_MS = 86_400_000;
const SETTINGS = { ttlMs: 10_000, maxValidityMs: MAX_VALIDITY_MS } as const;

async function started(
  options: ClientOptions = {},
): Promise<Client & { readonly stage: Stage; readonly rival: Locker }> {
  const holder = await startedStage({ ...SETTINGS, ...options });
  return { ...holder, rival: holder.stage.client({ ...SETTINGS, ...options }).locker };
}

/** How long the lease remains valid from now on, to the second. */
async function validForS({ time }: Stage, lease: Pick<Lease, "remainingMs">): Promise<number> {
  let seconds = 0;
  for (; lease.remainingMs > 0 && seconds < 1_000; seconds++) {
    expect(lease.remainingMs).toBeLessThan(MAX_VALIDITY_MS);
    await time.advance(1_000);
  }
  return seconds;
}

async function takenAfterS(stage: Stage, rival: Locker, key = "k"): Promise<number> {
  return Math.round((await stage.lasting(rival.acquire(key, { waitMs: 2 * DAY_MS }))) / 1_000);
}

describe("a long lock", () => {
  test("has a lease for its TTL and no longer, and is then free", async () => {
    const { stage, locker, rival } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    expect(await validForS(stage, lease)).toBe(120);
    expect(lease.signal.aborted).toBe(true);
    expect(await takenAfterS(stage, rival)).toBe(0);
    await stage.wait(rival.close());
    expect(await stage.atRest()).toBe(true);
  });

  test("may be one day long with the shortest token retention, but no longer", async () => {
    const { stage, locker } = await started({ tokenRetentionMs: 40_000 });
    await stage.wait(locker.acquire("k", { ttlMs: DAY_MS, keepAlive: false }));
    expect((await stage.wait(locker.admin.inspect("k"))).remainingMs).toBeGreaterThan(DAY_MS - 1_000);
    const { code, message } = await stage.error(locker.acquire("l", { ttlMs: DAY_MS + 1, keepAlive: false }));
    expect([code, message]).toEqual(["INVALID_OPTION", expect.stringContaining("86400000")]);
  });

  test("outlasts a holder that has crashed, although a waiter keeps asking", async () => {
    const { stage, locker, process, rival } = await started();
    await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false, label: "cart~1:~2" }));
    process.crash();
    expect(await takenAfterS(stage, rival)).toBe(120);
  });

  test("is shortened to its TTL and one quarantine after the clocks were set back", async () => {
    const { stage, locker, process, rival } = await started();
    await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    process.crash();
    stage.aheadMs.fill(-DAY_MS);
    expect(await takenAfterS(stage, rival)).toBe(152);
  });

  test("gains nothing from a label that looks like a TTL", async () => {
    const { stage, locker, process, rival } = await started();
    await stage.wait(locker.acquire("k", { label: "~9000000" }));
    process.crash();
    stage.aheadMs.fill(-DAY_MS);
    expect(await takenAfterS(stage, rival)).toBe(32);
  });

  test("loses its lease when its holder is cut off, before servers that lost it vote again", async () => {
    const { stage, locker, links, rival } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    for (const link of links) link.hang();
    for (const backend of stage.memoryBackends.slice(1)) backend.restart("lost");
    await stage.wait(rival.acquire("k", { waitMs: DAY_MS }));
    expect(lease.remainingMs).toBe(0);
  });

  test("survives a rolling restart, and still ends on time", async () => {
    const { stage, locker, rival } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    for (const backend of stage.memoryBackends) {
      backend.restart("lost");
      await stage.time.advance(20_000);
    }
    expect(await validForS(stage, lease)).toBe(60);
    expect(await takenAfterS(stage, rival)).toBe(0);
  });

  test("is revoked by a forced release", async () => {
    const { stage, locker, rival } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    await stage.time.advance(50_000);
    await stage.wait(rival.admin.forceRelease("k"));
    expect(await validForS(stage, lease)).toBeLessThanOrEqual(10);
    expect(await stage.owners("k")).toEqual([undefined, undefined, undefined]);
  });

  test("can be acquired again after a lost lease, by following the error's advice", async () => {
    const { stage, locker, process } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs: DAY_MS, keepAlive: false }));
    process.stall(40_000);
    await stage.time.advance(41_000);
    expect(() => lease.assertHeld()).toThrow("release the lease, and acquire the lock again");
    expect((await stage.wait(tryWithDetails(locker, "k"))).acquired).toBe(false);
    await stage.wait(lease.release());
    expect((await stage.wait(tryWithDetails(locker, "k"))).acquired).toBe(true);
  });

  test("gives up on a confirmation in time to retry it, even with a low maxValidityMs", async () => {
    const { stage, locker, links } = await started({ ttlMs: 1_000, maxValidityMs: 2_000 });
    const lease = await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    for (const link of links) link.hang();
    await stage.time.advance(900);
    expect(lease.remainingMs).toBeGreaterThan(0);
    await stage.time.advance(850);
    // The deadline comes from the validity. One from the TTL would be two seconds, which leaves no time for a
    // retry.
    expect(locker.status().backends.map(({ state }) => state)).toEqual(["faulty", "faulty", "faulty"]);
  });

  test("explains why assertHeld can't promise its whole TTL", async () => {
    const { stage, locker } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    expect(() => lease.assertHeld(60_000)).toThrow(/maxValidityMs limits every lease to 29\.\ds/);
  });
});

describe("extending a long lock", () => {
  test.each([
    ["starts its TTL over", 50_000, undefined, 120],
    ["starts its confirmations again if they had ended", 110_000, 100_000, 100],
    ["never shortens it", 50_000, 5_000, 70],
  ])("%s", async (_, afterMs, ttlMs, leftS) => {
    const { stage, locker, rival } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs: TTL_MS, keepAlive: false }));
    await stage.time.advance(afterMs);
    await stage.wait(lease.extend({ ttlMs }));
    expect(await validForS(stage, lease)).toBe(leftS);
    expect(await takenAfterS(stage, rival)).toBe(0);
  });

  test.each([
    [10_000, MAX_VALIDITY_MS],
    [TTL_MS, TTL_MS],
  ])("from %i ms is limited to %i ms, and the error says what to do instead", async (ttlMs, limitMs) => {
    const { stage, locker } = await started();
    const lease = await stage.wait(locker.acquire("k", { ttlMs, keepAlive: false }));
    await stage.wait(lease.extend({ ttlMs: limitMs }));
    const { code, message } = await stage.error(lease.extend({ ttlMs: limitMs + 1 }));
    expect(code).toBe("INVALID_OPTION");
    expect(message).toMatch(new RegExp(`at most ${limitMs} .* automatic renewal.* minHoldMs`));
  });
});

describe("a long TTL", () => {
  test("ends on time for several keys, counted from when the last one was free", async () => {
    const { stage, locker, rival } = await started();
    await stage.wait(rival.acquire("b", { ttlMs: 45_000, keepAlive: false }));
    const lease = await stage.wait(
      locker.acquire(["a", "b"], { ttlMs: TTL_MS, keepAlive: false, waitMs: 60_000 }),
    );
    expect(await validForS(stage, lease)).toBe(120);
    expect(await takenAfterS(stage, rival, "a")).toBe(0);
  });

  test("ends on time for a permit", async () => {
    const { stage, locker } = await started();
    const lease = await stage.wait(
      locker.semaphore("s", { permits: 20 }).acquire({ ttlMs: TTL_MS, keepAlive: false }),
    );
    expect(await validForS(stage, lease)).toBe(120);
  });

  type Job = (lease: Pick<Lease, "remainingMs">) => Promise<void>;
  const never = new AbortController().signal;
  const calls: Readonly<Record<string, (locker: Locker, job: Job) => unknown>> = {
    withLock: (locker, job) => locker.withLock("k", job),
    "withLock of several keys": (locker, job) => locker.withLock(["j", "k"], job),
    "a reentrant withLock": (locker, job) =>
      locker.withLock("k", { reentrant: true }, () => locker.withLock("k", { reentrant: true }, job)),
    withPermit: (locker, job) => locker.semaphore("k", { permits: 1 }).withPermit(job),
    withRead: (locker, job) => locker.readWriteLock("k").withRead(job),
    withWrite: (locker, job) => locker.readWriteLock("k").withWrite(job),
    runAsLeader: (locker, job) => locker.runAsLeader("k", { signal: never }, job),
  };

  test.each(Object.entries(calls))(
    "as the locker's default is renewed by %s, and outlasts a crash",
    async (_, call) => {
      const { stage, locker, process, rival } = await started({ ttlMs: TTL_MS });
      const running = new Promise<Pick<Lease, "remainingMs">>((resolve) => {
        call(locker, (lease) => new Promise(() => resolve(lease)));
      });
      const lease = await stage.wait(running);
      await stage.time.advance(2 * TTL_MS);
      expect(lease.remainingMs).toBeGreaterThan(MAX_VALIDITY_MS / 2);
      expect(lease.remainingMs).toBeLessThan(MAX_VALIDITY_MS);

      process.crash();
      const listed = async (): Promise<number> => {
        let held = 0;
        for await (const { state } of rival.admin.list()) if (state === "held") held++;
        return held;
      };
      await stage.time.advance(TTL_MS - 11_000);
      expect(await stage.wait(listed())).toBeGreaterThan(0);
      await stage.time.advance(11_001);
      expect(await stage.wait(listed())).toBe(0);
    },
  );
});
