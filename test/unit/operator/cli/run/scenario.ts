/**
 * Generates the options of `quorum-lock run`, the behaviour of its command, and what goes wrong meanwhile.
 */
import { fc } from "../../../../support/fast-check.js";

export type Scenario = typeof scenario extends fc.Arbitrary<infer Generated> ? Generated : never;
export type Behaviour = Scenario["command"];
export type Fault = Scenario["faults"][number];

export const SERVERS = ["A", "B", "C"] as const;

/** Each order of magnitude is equally likely. */
function durationUpTo(maxMs: number): fc.Arbitrary<number> {
  const limits = [100, 1_000, 3_000, 10_000, 30_000, 180_000].filter((ms) => ms <= maxMs);
  return fc.noBias(fc.oneof(...limits.map((max, i) => fc.integer({ min: limits[i - 1] ?? 0, max }))));
}

const sometimes = <Value>(value: fc.Arbitrary<Value>) =>
  fc.oneof({ weight: 3, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary: value });

/** One process of the command. It either dies of a signal, ignores it, or exits with 0 after cleaning up. */
const behaviour = {
  runsMs: fc.oneof({ weight: 3, arbitrary: fc.constant(12_000) }, durationUpTo(30_000)),
  onSignal: fc.oneof(
    { weight: 3, arbitrary: fc.constantFrom("ignores", "ignores", "dies") },
    fc.record({ exitsAfterMs: durationUpTo(3_000) }),
  ),
};

const servers = fc.constantFrom("AB", "BC", "ABC", "AC", "A", "C");
/** An index into the keys that the command holds. */
const key = fc.nat(2);
/** Half of the faults just outlast every lease. */
const forMs = fc.oneof(fc.constant(7_000), durationUpTo(180_000));
/** Counted from the first start of the command, or else from the start of quorum-lock. */
const when = { afterMs: durationUpTo(10_000), isFromLaunch: fc.constantFrom(false, false, false, true) };

const fault = fc.oneof(
  fc.record({ ...when, kind: fc.constantFrom("crash", "hang", "data loss"), servers, forMs }),
  {
    weight: 4,
    arbitrary: fc.record({
      ...when,
      kind: fc.constantFrom("lost requests", "lost replies", "late replies"),
      servers,
      key: fc.option(key, { nil: undefined }),
      forMs,
    }),
  },
  fc.record({ ...when, kind: fc.constant("forced release"), key }),
  fc.record({ ...when, kind: fc.constantFrom("stopped holder", "stopped watchdog"), forMs }),
  fc.record({ ...when, kind: fc.constant("suspended host"), forMs }),
  fc.record({ ...when, kind: fc.constant("killed watchdog"), times: fc.constantFrom(1, 4) }),
  fc.record({
    ...when,
    kind: fc.constant("signal"),
    signal: fc.constantFrom("SIGKILL", "SIGKILL", "SIGTERM", "SIGINT", "SIGHUP", "SIGTSTP"),
    times: fc.constantFrom(1, 2),
  }),
);

const MODES = [
  "--key a",
  "--key a --key b",
  "--key b --key a",
  "--key c --key a --key b",
  "--key a --permits 2",
  "--key a --leader",
  "--key a --min-hold 1h",
  "--key a --key a --min-hold 2s",
] as const;

export const scenario = fc.record({
  mode: fc.constantFrom<string>(...MODES),
  /** The last one makes a long lock. */
  ttlMs: fc.constantFrom(3_000, 1_000, 6_000, 30_000),
  /** As a share of the lease's validity. */
  killGrace: sometimes(fc.constantFrom(0, 0.1, 0.25)),
  timeoutMs: sometimes(durationUpTo(10_000).map((ms) => ms + 1_000)),
  /** Another client holds one of the keys at first. */
  rival: sometimes(fc.record({ key: fc.constantFrom("a", "b"), forMs: durationUpTo(30_000) })),
  command: fc.record({ ...behaviour, exitCode: fc.constantFrom(0, 3) }),
  child: fc.option(
    fc.record({ ...behaviour, is: fc.constantFrom("in the group", "in its own group", "another user's") }),
    { nil: undefined, freq: 2 },
  ),
  faults: fc.array(fault, { minLength: 1, maxLength: 4, size: "max" }),
});

const MIDWAY = { afterMs: 500, isFromLaunch: false };
/** Each makes a different piece of code end the command. */
const FATAL_FAULTS: readonly Fault[] = [
  { ...MIDWAY, kind: "signal", signal: "SIGKILL", times: 1 },
  { ...MIDWAY, kind: "stopped holder", forMs: 7_000 },
  { ...MIDWAY, kind: "suspended host", forMs: 7_000 },
  { ...MIDWAY, kind: "lost requests", servers: "AB", key: 0, forMs: 7_000 },
  { ...MIDWAY, kind: "lost requests", servers: "AB", key: 1, forMs: 7_000 },
];

/** A command that drains after SIGTERM, and a child that wouldn't survive one. */
const DRAINING: Scenario = {
  mode: "--key a --leader",
  ttlMs: 3_000,
  killGrace: undefined,
  timeoutMs: undefined,
  rival: undefined,
  command: { runsMs: 6_000, onSignal: { exitsAfterMs: 2_000 }, exitCode: 0 },
  child: { runsMs: 6_000, onSignal: "dies", is: "in the group" },
  faults: [{ ...MIDWAY, kind: "signal", signal: "SIGTERM", times: 1 }],
};

/**
 * Every mode meets every fatal fault, with the command that is hardest to stop. Chance would rarely bring the
 * three together.
 */
const FATAL_CASES: readonly Scenario[] = MODES.flatMap((mode, index) =>
  FATAL_FAULTS.map((fatal) => ({
    mode,
    ttlMs: 3_000,
    killGrace: undefined,
    timeoutMs: undefined,
    rival: undefined,
    command: { runsMs: 6_000, onSignal: "ignores", exitCode: 0 },
    child: { runsMs: 6_000, onSignal: "ignores", is: "in its own group" },
    // In every other mode, it falls to a watchdog that has only just replaced the first.
    faults:
      index % 2 === 0
        ? [fatal]
        : [{ ...MIDWAY, afterMs: MIDWAY.afterMs - 100, kind: "killed watchdog", times: 1 }, fatal],
  })),
);

/** A command that succeeds at once, and a child that goes on: briefly, for too long, or until a fault. */
const LEFTOVER_CASES: readonly Scenario[] = [
  { runsMs: 9_000, faults: [] },
  { runsMs: 30_000, faults: [] },
  { runsMs: 9_000, faults: [{ ...MIDWAY, kind: "signal", signal: "SIGHUP", times: 1 }] as const },
  ...FATAL_FAULTS.map((fatal) => ({ runsMs: 9_000, faults: [fatal] })),
].map(({ runsMs, faults }) => ({
  ...DRAINING,
  command: { runsMs: 100, onSignal: "dies", exitCode: 0 },
  child: { runsMs, onSignal: "dies", is: "in the group" },
  faults: [...faults],
}));

/** The holder is stopped just after it has sent SIGKILL, and wakes up to the loss of its lock. */
const STOPPED_WHILE_KILLING: Scenario = {
  mode: "--key a",
  ttlMs: 3_000,
  killGrace: undefined,
  timeoutMs: undefined,
  rival: undefined,
  command: { runsMs: 12_000, onSignal: "ignores", exitCode: 0 },
  child: undefined,
  faults: [
    { afterMs: 515, isFromLaunch: false, kind: "signal", signal: "SIGINT", times: 2 },
    { afterMs: 856, isFromLaunch: true, kind: "stopped holder", forMs: 7_000 },
  ],
};

export const WORST_CASES: readonly Scenario[] = [
  ...FATAL_CASES,
  DRAINING,
  ...LEFTOVER_CASES,
  STOPPED_WHILE_KILLING,
];
