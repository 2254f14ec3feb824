/** A healthy majority is enough: whatever a minority does, no call on a free key fails or is much later. */
import { expect } from "vitest";
import type { Locker } from "../../../src/index.js";
import type { FaultyBackend } from "../../../src/testing/index.js";
import { fc } from "../../support/fast-check.js";
import { itHolds } from "./holds.js";
import { codeOf, setRoundTrip, World } from "./world.js";

interface Options {
  readonly signal?: AbortSignal;
}

interface Call {
  /** Its requests to the servers, one after the other, not counting the release. */
  readonly steps: number;
  /** Calls `onGrant` when it has its lock or its answer, and then releases. */
  run(locker: Locker, key: string, options: Options, onGrant: () => void): Promise<unknown>;
}

const PERMITS = { permits: 20 };

const CALLS: Readonly<Record<string, Call>> = {
  withLock: { steps: 1, run: (locker, key, ...rest) => locker.withLock(key, ...rest) },
  tryWithLock: { steps: 1, run: (locker, key, ...rest) => locker.tryWithLock(key, ...rest) },
  "three keys": {
    steps: 1,
    run: (locker, key, ...rest) => locker.withLock([key, `${key}b`, `${key}c`], ...rest),
  },
  "a long lock": {
    steps: 2,
    run: (locker, key, options, onGrant) => locker.withLock(key, { ...options, ttlMs: 3_600_000 }, onGrant),
  },
  "a short minimum hold": {
    steps: 1,
    run: (locker, key, options, onGrant) =>
      locker.tryWithLock(key, { ...options, minHoldMs: 5_000 }, onGrant),
  },
  "an extension": {
    steps: 2,
    async run(locker, key, options, onGrant) {
      const lease = await locker.acquire(key, options);
      await lease.extend().then(onGrant);
      await lease.release();
    },
  },
  // Another host holds some permits, so a guess may be wrong, and a read follows.
  withPermit: { steps: 3, run: (locker, key, ...rest) => locker.semaphore(key, PERMITS).withPermit(...rest) },
  tryWithPermit: {
    steps: 3,
    run: (locker, key, ...rest) => locker.semaphore(key, PERMITS).tryWithPermit(...rest),
  },
  withRead: { steps: 1, run: (locker, key, ...rest) => locker.readWriteLock(key).withRead(...rest) },
  withWrite: { steps: 2, run: (locker, key, ...rest) => locker.readWriteLock(key).withWrite(...rest) },
  runAsLeader: { steps: 1, run: (locker, key, _, onGrant) => locker.runAsLeader(key, onGrant) },
  isLocked: { steps: 1, run: (locker, key, options, onGrant) => locker.isLocked(key, options).then(onGrant) },
  getHolder: {
    steps: 1,
    run: (locker, key, options, onGrant) => locker.getHolder(key, options).then(onGrant),
  },
};

interface Ailing {
  readonly link: FaultyBackend;
  /** Since the fault began. */
  readonly ms: number;
  /** True for half of each period. */
  readonly isBadPhase: boolean;
  lag(ms: number): void;
}

/** Each is applied every few milliseconds. */
const FAULTS: Readonly<Record<string, (server: Ailing) => void>> = {
  dies: ({ link }) => link.kill(),
  hangs: ({ link }) => link.hang(),
  "keeps dying": ({ link, isBadPhase }) => (isBadPhase ? link.kill() : link.revive()),
  "keeps hanging": ({ link, isBadPhase }) => (isBadPhase ? link.hang() : link.resume()),
  "is slow in waves": ({ lag, isBadPhase }) => lag(isBadPhase ? 700 : 0),
  "falls behind": ({ lag, ms }) => lag(0.9 * ms),
};

const scenario = fc.record({
  seed: fc.nat(),
  quorum: fc.constantFrom("three Redis", "five Redis", "mixed"),
  roundTripMs: fc.constantFrom(1, 1, 5, 20, 70),
  call: fc.constantFrom(...Object.keys(CALLS)),
  /** Only five servers have room for the second. */
  faults: fc.tuple(fc.constantFrom(...Object.keys(FAULTS)), fc.constantFrom(...Object.keys(FAULTS))),
  firstAiling: fc.nat(4),
  periodMs: fc.integer({ min: 100, max: 2_000 }),
  /** Which servers are spared changes once a second. */
  healthyMs: fc.integer({ min: 1_000, max: 2_000 }),
  /** A stall of this process that ends as the fault begins. */
  stallMs: fc.constantFrom(0, 0, 400, 1_500),
});
type Scenario = typeof scenario extends fc.Arbitrary<infer Generated> ? Generated : never;

const FAULT_MS = 3_000;
const CALL_EVERY_MS = 40;
/** On near servers, a call has a signal that aborts after this time. */
const SIGNAL_MS = 500;

interface Timing {
  readonly outcome: string;
  readonly grantMs: number;
  readonly releaseMs: number;
}

itHolds("a healthy majority is enough", { scenario, byDay: 30 }, async (given) => {
  const { healthy, ailing } = await play(given);
  const stepMs = Math.max(150, 3 * given.roundTripMs);
  const lateMs = (part: "grantMs" | "releaseMs"): number =>
    Math.max(...ailing.map((each) => each[part])) - Math.max(...healthy.map((each) => each[part]));

  expect([...new Set(ailing.map(({ outcome }) => outcome))]).toEqual(["granted"]);
  // The healthy round trips vary by a tenth.
  const slackMs = given.roundTripMs / 2;
  expect(lateMs("grantMs"), "grant").toBeLessThan((CALLS[given.call] as Call).steps * (stepMs + slackMs));
  expect(lateMs("releaseMs"), "release").toBeLessThan(stepMs + slackMs);
});

async function play(given: Scenario): Promise<Record<"healthy" | "ailing", readonly Timing[]>> {
  const { roundTripMs, periodMs } = given;
  const world = new World(given.quorum, given.seed);
  const { time } = world;
  const { locker, process, links } = await world.host(roundTripMs);
  // The calls on one semaphore are several round trips apart. Otherwise the last permit wouldn't be free yet.
  const names = given.call.endsWith("Permit") ? Math.ceil(roundTripMs / 5) : Infinity;
  if (names < Infinity) await holdSomePermits(world, names);

  let keys = 0;
  async function timedCall(): Promise<Timing> {
    const startMs = time.trueMs();
    const options = roundTripMs <= 5 ? { signal: world.timeout(SIGNAL_MS) } : {};
    let grantedMs: number | undefined;
    const outcome = await (CALLS[given.call] as Call)
      .run(locker, `key ${keys++ % names}`, options, () => void (grantedMs = time.trueMs()))
      .then(() => (grantedMs === undefined ? "skipped" : "granted"), codeOf);
    return { outcome, grantMs: (grantedMs ?? 0) - startMs, releaseMs: time.trueMs() - (grantedMs ?? 0) };
  }

  async function callFor(forMs: number, beforeCall?: (ms: number) => void): Promise<readonly Timing[]> {
    const calls: Promise<Timing>[] = [];
    for (let ms = 0; ms < forMs; ms += CALL_EVERY_MS) {
      beforeCall?.(ms);
      calls.push(timedCall());
      await time.advance(CALL_EVERY_MS);
    }
    return world.wait(Promise.all(calls));
  }

  const healthy = await callFor(given.healthyMs);
  // The reply to this call waits out the stall, and so makes every server look slow.
  const stalled = locker.withLock("stalled", () => undefined);
  process.stall(given.stallMs);
  await world.wait(stalled);

  const minority = given.faults.slice(0, Math.floor(links.length / 2));
  const ailing = await callFor(FAULT_MS, (ms) => {
    for (const [i, fault] of minority.entries()) {
      const link = links[(given.firstAiling + i) % links.length] as FaultyBackend;
      const lag = (lagMs: number): void => setRoundTrip(link, roundTripMs, lagMs);
      FAULTS[fault]?.({ link, ms, isBadPhase: ms % periodMs < periodMs / 2, lag });
    }
  });
  return { healthy, ailing };
}

async function holdSomePermits(world: World, names: number): Promise<void> {
  const { locker } = await world.host(1);
  for (let i = 0; i < 6 * names; i++)
    await world.wait(locker.semaphore(`key ${i % names}`, PERMITS).acquire());
}
