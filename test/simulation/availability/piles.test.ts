/** Nothing piles up: after ten times as many finished calls, a locker and its servers keep no more. */
import { expect } from "vitest";
import { Endpoint } from "../../../src/core/locker/endpoint/endpoint.js";
import type { LockRecord } from "../../../src/core/protocol/lock-record.js";
import type { Locker } from "../../../src/index.js";
import { fc } from "../../support/fast-check.js";
import { watchCollections, watchTimers } from "../../unit/core/api/watched-locker.js";
import { itHolds } from "./holds.js";
import { codeOf, World } from "./world.js";

type Options = { readonly waitMs: number } | { readonly signal: AbortSignal };
type Use = (locker: Locker, key: string, options: Options, work: () => Promise<void>) => Promise<unknown>;

const USES: Readonly<Record<string, Use>> = {
  lock: (locker, key, ...rest) => locker.withLock(key, ...rest),
  try: (locker, key, _, work) => locker.tryWithLock(key, work),
  keys: (locker, key, ...rest) => locker.withLock([key, "shared"], ...rest),
  permit: (locker, key, ...rest) => locker.semaphore(key, { permits: 2 }).withPermit(...rest),
  read: (locker, key, ...rest) => locker.readWriteLock(key).withRead(...rest),
  write: (locker, key, ...rest) => locker.readWriteLock(key).withWrite(...rest),
  holder: (locker, key) => locker.getHolder(key),
};

const call = fc.record({
  host: fc.nat(1),
  use: fc.constantFrom(...Object.keys(USES)),
  key: fc.constantFrom("a", "b"),
  startMs: fc.nat(100),
  holdMs: fc.constantFrom(0, 20, 200),
  patienceMs: fc.constantFrom(2, 50, 2_000),
  endedBy: fc.constantFrom("waitMs", "signal"),
});
const scenario = fc.record({
  seed: fc.nat(),
  quorum: fc.constantFrom("three Redis", "mixed", "PostgreSQL", "MySQL"),
  roundTripMs: fc.constantFrom(1, 20),
  /** They are repeated again and again. */
  calls: fc.array(call, { minLength: 3, maxLength: 6 }),
});

/** Longer than any timer that a finished call may leave. */
const REST_MS = 120_000;
/** What is remembered by key has at most this many entries, since two names stand for this many locks. */
const KEYS = 2 * (1 + 2 + 17) + 2;

itHolds(
  "nothing piles up",
  { scenario, byDay: 6, atNight: 100 },
  async ({ seed, quorum, roundTripMs, calls }) => {
    const world = new World(quorum, seed);
    const { time } = world;
    const hosts = [await world.host(1), await world.host(roundTripMs)];
    const timers = hosts.map(({ process }) => watchTimers(process));
    const watching = new AbortController();
    const collections = watchCollections(watching.signal);

    async function make(given: (typeof calls)[number]): Promise<unknown> {
      const { use, host, key, startMs, holdMs, patienceMs, endedBy } = given;
      await time.sleep(startMs);
      const options = endedBy === "waitMs" ? { waitMs: patienceMs } : { signal: world.timeout(patienceMs) };
      return USES[use]?.(hosts[host]?.locker as Locker, key, options, () => time.sleep(holdMs)).catch(codeOf);
    }

    async function repeat(times: number): Promise<void> {
      for (let i = 0; i < times; i++) await world.wait(Promise.all(calls.map(make)));
      await time.advance(REST_MS);
    }

    await repeat(2);
    const before = collections();
    await repeat(20);
    watching.abort();
    expect(before.size, "watched collections").toBeGreaterThan(0);

    // A collection that is new by now belongs to a finished call, and is garbage.
    const grown = [...collections()].filter(
      ([each, { size }]) => size > (before.get(each)?.size ?? Infinity),
    );
    const piles = grown.filter(([each]) => !isByKey(each));
    expect(piles.map(([, { where }]) => where)).toEqual([]);
    expect(timers.flatMap((pending) => pending())).toEqual([]);

    const records = world.servers.flatMap(({ client }) => [...(client as Map<string, LockRecord>).values()]);
    expect(records.length).toBeLessThanOrEqual(KEYS * world.servers.length);
    expect(records.filter(({ queue }) => (queue?.waiting.length ?? 0) > 0)).toEqual([]);
  },
);

/** True if it only has entries for the scenario's locks, or for its servers. */
function isByKey(collection: object): boolean {
  const isKey = (key: unknown): boolean =>
    key instanceof Endpoint || (typeof key === "string" && /^(a|b|shared|first)(#[\w-]+)?$/.test(key));
  return [...(collection as Set<unknown>).keys()].every(isKey);
}
