/** What a lock file still says after its host has lost power, and has booted again. */
import { copyFileSync } from "node:fs";
import { describe, expect } from "vitest";
import { fileOf } from "../../../../src/backends/sqlite/client.js";
import { thisHost, type Host } from "../../../../src/backends/sqlite/host.js";
import { createSqliteStore } from "../../../../src/backends/sqlite/store.js";
import { sqlite } from "../../../../src/backends/sqlite.js";
import type { Locker } from "../../../../src/index.js";
import { acquire, BOB, DEPLOYMENT, grant, putInService } from "../../../support/kit.js";
import { test as fileTest } from "./kit.js";

const HOUR_MS = 3_600_000;
/** Less than `maxValidityMs`, so the lock's owner has no mark of a long lock. */
const SHORT_MS = 25_000;

interface Machine {
  readonly locker: Locker;
  /** A locker of the next boot, on what has been synced so far. */
  readonly afterPowerCut: (downMs?: number) => Locker;
}

const test = fileTest.extend<{ machine: Machine }>({
  machine: async ({ path, database, locker }, use) => {
    function boot(file: string, host: Partial<Host>): Locker {
      const client = database(file);
      const options = { name: "locks.db", file: fileOf(client), table: '"quorum_lock"' };
      const booted = locker({
        maxValidityMs: 30_000,
        ttlMs: 10_000,
        backends: [
          {
            ...sqlite(client),
            open: (deployment) =>
              createSqliteStore({
                ...options,
                deployment,
                synchronous: "normal",
                host: { ...thisHost(), ...host },
              }),
          },
        ],
      });
      booted.on("warning", () => undefined);
      return booted;
    }

    let syncs = 0;
    const sync = async (): Promise<void> => void database(path).exec(`VACUUM INTO '${path}.sync-${++syncs}'`);
    let boots = 0;
    await use({
      locker: boot(path, { bootId: "first", monotonicMs: () => 24 * HOUR_MS + performance.now(), sync }),
      afterPowerCut(downMs = 0) {
        const file = `${path}.boot-${++boots}`;
        copyFileSync(`${path}.sync-${syncs}`, file);
        const wallMs = (): number => Date.now() + downMs;
        return boot(file, { bootId: "second", monotonicMs: () => performance.now(), wallMs });
      },
    });
  },
});

async function isFree(locker: Locker): Promise<boolean> {
  return (await locker.tryAcquire("payout", { keepAlive: false })) !== undefined;
}

describe.for([SHORT_MS, 12 * HOUR_MS])("after a power cut, with %i ms", (ms) => {
  test("a hold is on disk before its job starts, and ends on time", async ({ machine }) => {
    const { locker, afterPowerCut } = machine;
    const rebooted = await locker.tryWithLock("payout", { minHoldMs: ms }, () => ({
      during: afterPowerCut(),
      later: afterPowerCut(ms + 1_000),
    }));
    const { during, later } = rebooted?.result ?? expect.fail("the job was skipped");

    expect(await during.tryWithLock("payout", { minHoldMs: ms }, () => "paid")).toBeUndefined();
    expect(await isFree(later)).toBe(true);
  });

  test("a detached lock lasts until it is released", async ({ machine: { locker, afterPowerCut } }) => {
    const detached = await (await locker.acquire("payout", { ttlMs: ms, keepAlive: false })).detach();

    const rebooted = afterPowerCut();
    expect(await isFree(rebooted)).toBe(false);
    expect(await rebooted.releaseDetached(detached)).toBe("released");
    expect(await isFree(rebooted)).toBe(true);
  });
});

describe("after a power cut", () => {
  test("a lock that was extended to its full TTL lasts that long", async ({ machine }) => {
    const { locker, afterPowerCut } = machine;
    const lease = await locker.acquire("payout", { ttlMs: HOUR_MS, keepAlive: false });
    expect(await isFree(afterPowerCut(HOUR_MS / 2))).toBe(false);

    await lease.release();
    expect(await isFree(afterPowerCut())).toBe(true);
  });

  test("a hold that its release has shortened stays shortened", async ({ machine }) => {
    const { locker, afterPowerCut } = machine;
    await locker.tryWithLock("payout", { minHoldMs: 15_000, ttlMs: 30_000 }, () => undefined);

    expect(await isFree(afterPowerCut())).toBe(false);
    expect(await isFree(afterPowerCut(16_000))).toBe(true);
  });

  test("the release of a detached lock stays in effect", async ({ machine: { locker, afterPowerCut } }) => {
    const lease = await locker.acquire("payout", { ttlMs: HOUR_MS, keepAlive: false });
    await locker.releaseDetached(await lease.detach());
    expect(await isFree(afterPowerCut())).toBe(true);
  });

  test("a forced release stays in effect", async ({ machine: { locker, afterPowerCut } }) => {
    await locker.tryWithLock("payout", { minHoldMs: HOUR_MS }, () => undefined);
    await locker.admin.forceRelease("payout");
    expect(await isFree(afterPowerCut())).toBe(true);
  });

  test("an ordinary lock may be gone, because neither its grant nor its renewal waits for the disk", async ({
    machine: { locker, afterPowerCut },
  }) => {
    await (await locker.acquire("payout")).extend();
    expect(await isFree(afterPowerCut())).toBe(true);
  });
});

describe("a reboot", () => {
  test("starts no quarantine and no incarnation, and keeps locks and counters", async ({ path, onHost }) => {
    // The monotonic clock begins again. By its value, the lock would last for another hour.
    const before = onHost(path, { bootId: "first", monotonicMs: () => HOUR_MS + performance.now() });
    await putInService(before);
    const fence = await grant(before, "k", { ttlMs: 15_000 });

    let downMs = 0;
    const wallMs = (): number => Date.now() + downMs;
    const after = onHost(path, { bootId: "second", monotonicMs: () => performance.now(), wallMs });
    expect(await after.status()).toEqual(await before.status());
    expect((await acquire(after, "k", { owner: BOB })).kind).toBe("held");

    downMs = 15_001;
    expect(await grant(after, "k", { owner: BOB })).toBeGreaterThan(fence);
  });

  test("into a clock that is a day behind doesn't block a key for a day", async ({ path, onHost }) => {
    const before = onHost(path, { bootId: "first" });
    await putInService(before);
    await grant(before, "k", { ttlMs: 15_000 });

    const after = onHost(path, { bootId: "second", wallMs: () => Date.now() - 24 * HOUR_MS });
    expect((await acquire(after, "k", { owner: BOB })).kind).toBe("held");
    expect((await after.inspect("k")).lock?.remainingMs).toBeLessThanOrEqual(DEPLOYMENT.quarantineMs + 1);
  });
});
