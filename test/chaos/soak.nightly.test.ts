/** The README's setup under a steady stream of new keys, with its hours shortened to seconds. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { openLocker } from "../../src/config/index.js";
import type { Locker } from "../../src/index.js";
import { QUORUM } from "../package/first-pages.js";
import { describeWithAllServers } from "../support/servers/needs.js";
import type { RunningServer } from "../support/servers/start-server.js";
import { storedBytes } from "../support/servers/stored-bytes.js";
import { startAsDocumented } from "./service/start-as-documented.js";

/** The retention can't be shorter than the quarantine, which the other two determine. */
const SHORTENED = { tokenRetentionMs: 11_000, maxValidityMs: 5_000, clockSkewMs: 500 };
/** A phase takes a minute, or longer on a busy machine. */
const PHASE_LOCKS = 6_000;
const AT_ONCE = 10;
const TICK_MS = 100;
const LOCKS_PER_SAMPLE = 200;
/** Between the noise and the smallest real growth: a key that stays on the heap takes about 120 bytes. */
const MAX_BYTES_PER_LOCK = 80;

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

await describeWithAllServers(QUORUM, "the README's setup", () => {
  test("levels off in each server's storage and in the client's heap", async () => {
    const servers = await Promise.all(QUORUM.map(startAsDocumented));
    await using locker = await openLocker({
      file: false,
      env: {},
      backends: servers.map(({ url }) => url),
      ...SHORTENED,
    });
    await locker.admin.bootstrap();

    // The first phase fills the servers and the client's bounded caches.
    await meanBytesOfPhase(locker, servers);
    const before = await meanBytesOfPhase(locker, servers);
    const after = await meanBytesOfPhase(locker, servers);

    for (const [i, name] of [...QUORUM, "the heap"].entries()) {
      const bytesPerLock = (Number(after[i]) - Number(before[i])) / PHASE_LOCKS;
      expect
        .soft(bytesPerLock, `${name} went from ${before[i]} to ${after[i]} bytes`)
        .toBeLessThan(MAX_BYTES_PER_LOCK);
    }
    // A server that has dropped out wouldn't grow either.
    expect(locker.status().backends.map(({ state }) => state)).toEqual(["voting", "voting", "voting"]);
  });
});

/**
 * The mean of each server, and then that of the heap. Single samples depend on what is in flight or has just
 * expired.
 */
async function meanBytesOfPhase(
  locker: Locker,
  servers: readonly RunningServer[],
): Promise<readonly number[]> {
  const lockOrder = (): Promise<void> => locker.withLock(`order:${randomUUID()}`, () => sleep(TICK_MS / 2));
  let sums: readonly number[] = [];
  for (let locks = AT_ONCE; locks <= PHASE_LOCKS; locks += AT_ONCE) {
    await Promise.all([sleep(TICK_MS), ...Array.from({ length: AT_ONCE }, lockOrder)]);
    if (locks % LOCKS_PER_SAMPLE !== 0) continue;

    const sample = [...(await Promise.all(servers.map(storedBytes))), heapBytes()];
    sums = sample.map((bytes, i) => bytes + (sums[i] ?? 0));
  }
  return sums.map((sum) => Math.round(sum / (PHASE_LOCKS / LOCKS_PER_SAMPLE)));
}

/** Without compiled code, which grows for as long as V8 finds functions to optimize. */
function heapBytes(): number {
  collectGarbage();
  const spaces = getHeapSpaceStatistics().filter((space) => !/^(code|trusted)/.test(space.space_name));
  return spaces.reduce((sum, space) => sum + space.space_used_size, 0);
}
