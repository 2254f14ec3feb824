/**
 * The scenarios that fast-check draws. Each optional part shrinks to nothing, and each duration to the
 * shortest.
 */
import { fc } from "../../support/fast-check.js";
import {
  DELAYS,
  HOST_FAULTS,
  MOMENTS,
  NETWORK_FAULTS,
  SERVER_FAULTS,
  type Call,
  type Fault,
  type LeaseCall,
  type Scenario,
  type Step,
  type TimedFault,
} from "./scenario.js";
import { DRIFT_PPM } from "./world/world.js";

const HOSTS = 3;

/** In half of all cases, the value is left out. */
function maybe<T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> {
  return fc.option(arbitrary, { nil: undefined, freq: 2 });
}

/** Every order of magnitude is equally likely. */
function duration(minMs: number, maxMs: number): fc.Arbitrary<number> {
  const grades = 40;
  return fc.nat(grades).map((grade) => Math.round(minMs * (maxMs / minMs) ** (grade / grades)));
}

const key = fc.constantFrom("a", "a", "b");
const keys = fc.constantFrom(["a"], ["a"], ["a"], ["b"], ["a", "b"], ["b", "a"], ["b", "c", "a"]);
const lockOptions = {
  ttlMs: maybe(duration(200, 90_000)),
  waitMs: maybe(fc.constantFrom(0, 300, 5_000)),
  workMs: duration(10, 30_000),
};

const acquire = fc.record({
  call: fc.constant("acquire"),
  keys,
  ...lockOptions,
  extendToMs: maybe(duration(2_000, 30_000)),
  ending: maybe(fc.constantFrom("detach", "abandon")),
});
const withLock = fc.record({
  call: fc.constant("withLock"),
  keys,
  ...lockOptions,
  twist: maybe(fc.constantFrom("reenters", "throws", "times out", "aborts the wait", "holds")),
});
/** Most of these are short enough for the vote to count, so that the call succeeds late. */
const delay = fc.record({
  fault: fc.constantFrom(...DELAYS, "late replies", "lost requests", "pause"),
  servers: maybe(fc.subarray([0, 1, 2], { minLength: 1 })),
  forMs: duration(20, 3_000),
});
const leaseCall: fc.Arbitrary<LeaseCall> = fc.record({
  call: fc.constantFrom("extend", "extend", "extend", "extend", "extend", "extend", "release", "abort"),
  afterMs: maybe(duration(1, 12_000)),
  ttlMs: fc.option(duration(200, 30_000), { nil: undefined, freq: 4 }),
  fault: maybe(delay),
});
const overlapping = fc.record({
  call: fc.constantFrom("acquire", "withLock"),
  keys,
  ttlMs: maybe(duration(1_000, 90_000)),
  workMs: duration(1_000, 30_000),
  meanwhile: fc.array(leaseCall, { minLength: 2, maxLength: 6 }),
});
const recipe = fc.record({
  call: fc.constantFrom("withPermit", "withPermit", "withRead", "withWrite", "runAsLeader"),
  ...lockOptions,
});
const raiseToken = fc.record({ call: fc.constant("raiseToken"), key, aheadMs: duration(60_000, 86_400_000) });
const lockCommand = fc.oneof(
  fc.record({ call: fc.constantFrom("inspect", "forceRelease"), key }),
  fc.record({ call: fc.constant("quarantine"), server: fc.constant(0) }),
  fc.record({ call: fc.constant("list") }),
);
const read = fc.record({
  call: fc.constantFrom("isLocked", "isLocked", "getHolder"),
  key,
  workMs: duration(5_000, 40_000),
});
const longHold = fc.record({
  call: fc.constantFrom("acquire", "withLock"),
  keys,
  ttlMs: maybe(duration(1_000, 90_000)),
  workMs: duration(5_000, 40_000),
});

/** Its hold outlasts a quarantine. */
const cronJob = fc.record({
  call: fc.constant("withLock"),
  keys: fc.constantFrom(["a"], ["a"], ["b"]),
  twist: fc.constant("holds"),
  holdMs: fc.constant(120_000),
  waitMs: fc.constantFrom(0, 0, 45_000),
  workMs: duration(10, 5_000),
});

const withWrongMembership = fc.record({
  call: fc.constantFrom("acquire", "withLock"),
  keys,
  ...lockOptions,
  wrongMembership: fc.record({ keeps: fc.integer({ min: 1, max: 5 }), adds: fc.nat(2) }),
});

/** Calls that can get in each other's way. */
export const CALLS = {
  locks: weighted([6, acquire], [3, withLock], [2, raiseToken], [1, lockCommand]),
  memberships: weighted([4, withWrongMembership], [2, acquire], [2, longHold]),
  leases: overlapping,
  holds: cronJob,
  recipes: weighted([6, recipe], [1, withLock]),
  reads: weighted([5, read], [4, longHold], [1, acquire]),
} satisfies Record<string, fc.Arbitrary<Call>>;

function weighted(...choices: readonly (readonly [number, fc.Arbitrary<Call>])[]): fc.Arbitrary<Call> {
  return fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })));
}

export function scenarios(calls: fc.Arbitrary<Call>): fc.Arbitrary<Scenario> {
  const sizes = [
    { weight: 2, arbitrary: scenariosOn(1, calls, anyFault(1)) },
    { weight: 6, arbitrary: scenariosOn(3, calls, anyFault(3)) },
    { weight: 2, arbitrary: scenariosOn(3, calls, faultOn([0])) },
    { weight: 1, arbitrary: scenariosOn(5, calls, fc.oneof(anyFault(5), faultOn([1, 3]))) },
  ];
  return fc.oneof(...sizes, { weight: 1, arbitrary: scenariosOn(3, calls, undefined) });
}

function scenariosOn(
  count: number,
  calls: fc.Arbitrary<Call>,
  fault: fc.Arbitrary<Fault> | undefined,
): fc.Arbitrary<Scenario> {
  const server = fc.record({
    kind: fc.constantFrom("scripted", "compare-and-swap", "durable"),
    driftPpm: maybe(fc.constantFrom(DRIFT_PPM, -DRIFT_PPM)),
  });
  const timing = fc.record({
    at: fc.constantFrom(...MOMENTS),
    request: maybe(fc.integer({ min: 1, max: 12 })),
    delayMs: fc.oneof(fc.constant(undefined), maybe(duration(1, 10_000))),
  });
  const faults =
    fault &&
    fc.array(
      fc.tuple(fault, timing).map(([what, when]): TimedFault => ({ ...what, ...when })),
      { maxLength: 3 },
    );
  const context = fc.record({
    host: fc.integer({ min: 1, max: HOSTS }),
    afterMs: maybe(duration(1, 40_000)),
    faults: faults ?? fc.constant(undefined),
  });
  const step = fc.tuple(calls, context).map(([call, rest]): Step => ({ ...call, ...rest }));

  return fc.record({
    steps: fc.array(step, { minLength: 1, maxLength: 5 }),
    servers: fc.array(server, { minLength: count, maxLength: count }),
    firstMajority: fc.nat(9),
    seed: fc.nat(999),
  });
}

const forMs = duration(3, 120_000);

function anyFault(count: number): fc.Arbitrary<Fault> {
  const all = Array.from({ length: count }, (_, index) => index);
  const onHost = fc.record({ fault: fc.constantFrom(...HOST_FAULTS), forMs });
  const aimed = fc.record({
    fault: fc.constantFrom("lost requests", "lost replies", "crash", "data loss"),
    isAimed: fc.constant(true),
    forMs,
  });
  return fc.oneof(
    { weight: 3, arbitrary: faultOn(all, { mayHitAll: true }) },
    { weight: 1, arbitrary: aimed },
    { weight: 1, arbitrary: onHost },
  );
}

/** A fault of some of these servers, or of the way there. */
function faultOn(among: number[], { mayHitAll = false } = {}): fc.Arbitrary<Fault> {
  const some = fc.subarray(among, { minLength: 1 });
  const servers = mayHitAll ? fc.option(some, { nil: undefined, freq: 3 }) : some;
  return fc.oneof(
    fc.record({ fault: fc.constantFrom(...SERVER_FAULTS), servers, forMs }),
    fc.record({ fault: fc.constantFrom(...NETWORK_FAULTS), servers, forMs }),
    fc.record({
      fault: fc.constantFrom("lost requests", "lost replies"),
      servers,
      forMs: maybe(forMs),
      key: maybe(key),
    }),
  );
}
