/** What `quorum-lock run` promises, whatever its options, its command and the faults. */
import { describe, expect, test } from "vitest";
import { endingAfter, EXIT, type Ending } from "../../../../../src/operator/cli/exit-codes.js";
import { fc } from "../../../../support/fast-check.js";
import { scenario, WORST_CASES, type Fault, type Scenario } from "./scenario.js";
import { MAX_VALIDITY_MS } from "./servers.js";
import { play, type History, type Oddities } from "./world.js";

/** The clocks are checked every 100 ms, a watchdog may have to start, and SIGKILL takes a moment. */
const REACTION_MS = 200;
const LINGER_AFTER_SUCCESS_MS = 10_000;

const PROPERTIES: Readonly<Record<string, (history: History, scenario: Scenario) => boolean>> = {
  // Nothing can kill another user's process, or act while the host is suspended.
  "the command is gone before any of its locks expires": ({ lapses }) =>
    !lapses.some((each) => each.kind === "expired" && each.isKillable && each.sinceResumeMs > REACTION_MS),

  "no lock is released while a process of the command is alive": ({ lapses }) =>
    !lapses.some(({ kind }) => kind === "released"),

  "the exit code tells the truth": (history, given) =>
    history.exitCode === undefined || truthfulCodes(history, given).includes(history.exitCode),

  "a run whose leftover processes were signalled after a success doesn't exit with 0": (history) => {
    const last = history.attempts.at(-1);
    return history.exitCode !== 0 || !hasSucceeded(last, history) || last?.leftoverSignalledMs === undefined;
  },

  "leftover processes get ten seconds after a success": (history, { timeoutMs }) => {
    const last = history.attempts.at(-1);
    if (!hasSucceeded(last, history) || history.faults.length > 0 || timeoutMs !== undefined) return true;
    const givenMs = (last?.leftoverSignalledMs ?? Infinity) - (last?.ended?.atMs ?? 0);
    return givenMs > LINGER_AFTER_SUCCESS_MS - REACTION_MS;
  },

  "Ctrl-C that kills the command stops the calling script, unless the run reports a loss or a timeout": ({
    attempts,
    exitCode,
  }) =>
    attempts.at(-1)?.ended?.code !== 130 ||
    [undefined, "SIGINT", EXIT.lost.code, EXIT.timedOut.code].some((each) => each === exitCode),

  "the command starts only once, unless it leads": ({ attempts }, { mode }) =>
    mode.includes("--leader") || attempts.length <= 1,

  "the command is gone soon after its --timeout": ({ attempts, faults }, { timeoutMs = Infinity, ttlMs }) => {
    const maxGraceMs = Math.min(ttlMs, MAX_VALIDITY_MS) / 4;
    const limitMs = timeoutMs + maxGraceMs + REACTION_MS;
    const isLate = attempts.some(({ startedMs, ended }) => (ended?.atMs ?? Infinity) - startedMs > limitMs);
    return !isLate || faults.some(stopsHolder);
  },

  "a forwarded SIGTERM spares the children of a running command": ({ attempts, faults }, { timeoutMs }) => {
    const isOnlyForwarded =
      timeoutMs === undefined && faults.every((each) => "signal" in each && each.signal !== "SIGKILL");
    return !isOnlyForwarded || !attempts.some(({ childSignals }) => childSignals.includes("SIGTERM"));
  },

  "only another user's process is reported as unkillable": ({ hasGivenUp }, { child }) =>
    !hasGivenUp || child?.is === "another user's",

  "nothing hangs": ({ hasEnded }) => hasEnded,
};

function itKeepsItsPromises(scenarios: number): void {
  test("quorum-lock run keeps its promises, whatever its options, its command and the faults", async () => {
    const property = fc.asyncProperty(scenario, async (given) => {
      const history = await play(given);
      const broken = Object.entries(PROPERTIES).find(([, holds]) => !holds(history, given));
      if (broken !== undefined)
        throw new Error([`It is false that ${broken[0]}:`, ...history.lines].join("\n"));
    });
    await fc.assert(property, {
      examples: WORST_CASES.map((each): [Scenario] => [each]),
      numRuns: WORST_CASES.length + scenarios,
      unbiased: true,
      includeErrorInReport: true,
    });
  });
}

/** The exit codes whose documented meaning fits what has happened. */
function truthfulCodes(
  { attempts, faults }: History,
  { mode, rival, timeoutMs, child }: Scenario,
): readonly Ending[] {
  const last = attempts.at(-1);
  const userSignals = faults.flatMap((fault) =>
    fault.kind === "signal" && fault.signal !== "SIGTSTP" ? [fault.signal] : [],
  );
  const isForwarded = (signal: NodeJS.Signals): boolean =>
    userSignals.some((each) => each === signal || (each === "SIGINT" && signal === "SIGKILL"));
  const wasLeftAlone = last?.signals.every(isForwarded) === true;
  const ranMs = last === undefined ? 0 : (last.ended?.atMs ?? Infinity) - last.startedMs;
  const hasLeftovers = child !== undefined && (child.runsMs >= ranMs || faults.some(stopsHolder));
  const mayHaveWaited = last === undefined || mode.includes("--leader");

  const hitServers = new Set(faults.flatMap((fault) => ("servers" in fault ? fault.servers.split("") : [])));
  // A watchdog that continues after a stop acts on its old deadline before it reads the newer ones.
  const isGrave = (fault: Fault): boolean =>
    stopsHolder(fault) || fault.kind === "stopped watchdog" || fault.kind === "forced release";
  const mayLoseLock = hitServers.size > 1 || faults.some(isGrave);
  const killedWatchdogs = faults.filter(({ kind }) => kind === "killed watchdog").length;

  return [
    wasLeftAlone && last.ended?.code,
    wasLeftAlone && last.ended?.code === 0 && hasLeftovers && EXIT.leftovers.code,
    ...userSignals.map(endingAfter),
    mayLoseLock && !mode.includes("--leader") && EXIT.lost.code,
    mayHaveWaited && mayLoseLock && EXIT.unavailable.code,
    mayHaveWaited &&
      (rival !== undefined || mayLoseLock) &&
      (mode.includes("--min-hold") ? EXIT.ok : EXIT.held).code,
    ranMs > (timeoutMs ?? Infinity) - REACTION_MS && EXIT.timedOut.code,
    killedWatchdogs > 3 && EXIT.internal.code,
  ].filter((code) => code !== false && code !== undefined);
}

/** True if the command itself exited with 0, and nobody had asked it or quorum-lock to stop by then. */
function hasSucceeded(attempt: History["attempts"][number] | undefined, { lines }: History): boolean {
  const exitAt = lines.findLastIndex((line) => line.endsWith("the command exits with 0"));
  const stopAt = lines.findIndex((line) => /quorum-lock gets SIG(TERM|INT)/.test(line));
  // quorum-lock only learns of an exit when it runs, so after a stall it may see a later signal first.
  const hasStalled = lines.some((line) => /FAULT: (stopped holder|suspended host)/.test(line));
  return attempt?.ended?.code === 0 && (stopAt < 0 || (stopAt > exitAt && !hasStalled));
}

function stopsHolder(fault: Fault): boolean {
  return fault.kind === "stopped holder" || fault.kind === "suspended host";
}

itKeepsItsPromises(100);
describe("in more scenarios", { tags: ["nightly"] }, () => itKeepsItsPromises(5_000));

const stubborn = (runsMs: number) => ({ runsMs, onSignal: "ignores", exitCode: 0 }) as const;
const at = (afterMs: number) => ({ afterMs, isFromLaunch: false, times: 1 }) as const;
const ctrlC = (afterMs: number): Fault => ({ ...at(afterMs), kind: "signal", signal: "SIGINT" });
const leaving = (runsMs: number): Partial<Scenario> => ({
  command: stubborn(100),
  child: { runsMs, onSignal: "dies", is: "in the group" },
});
const PLAIN: Scenario = {
  mode: "--key a",
  ttlMs: 6_000,
  killGrace: 0.25,
  timeoutMs: undefined,
  rival: undefined,
  command: stubborn(10_000),
  child: undefined,
  faults: [],
};

test.each<readonly [string, Partial<Scenario> & Oddities, exitCode: Ending | undefined, log: RegExp]>([
  [
    "forgives the deaths of watchdogs once one has run for a minute",
    {
      command: stubborn(64_000),
      faults: [500, 1_000, 1_500, 63_000].map((ms) => ({ ...at(ms), kind: "killed watchdog" })),
    },
    0,
    /(killed watchdog[^]*){4}/,
  ],
  [
    "leaves a watchdog that gives up on another user's process",
    {
      child: { ...stubborn(70_000), is: "another user's" },
      faults: [{ ...at(500), kind: "signal", signal: "SIGKILL" }],
    },
    undefined,
    /process groups \d+ could not be killed/,
  ],
  [
    "keeps its lock and ends by SIGINT if the command itself survives a second Ctrl-C",
    { isForeign: true, faults: [ctrlC(500), ctrlC(1_000)] },
    "SIGINT",
    /could not be killed/,
  ],
  [
    "ends by SIGINT after a second Ctrl-C",
    { faults: [ctrlC(500), ctrlC(1_000)] },
    "SIGINT",
    /dies of SIGKILL/,
  ],
  [
    "ends by SIGINT if that has killed the command",
    { command: { ...stubborn(10_000), onSignal: "dies" }, faults: [ctrlC(500)] },
    "SIGINT",
    /the command dies of SIGINT/,
  ],
  [
    "keeps the exit code of a command that handles Ctrl-C",
    { command: { ...stubborn(2_000), exitCode: 3 }, faults: [ctrlC(500)] },
    3,
    /the command gets SIGINT/,
  ],
  [
    "ends by SIGINT while it waits for the lock",
    { rival: { key: "a", forMs: 9_000 }, faults: [{ ...ctrlC(500), isFromLaunch: true }] },
    "SIGINT",
    /a rival holds/,
  ],
  [
    "ends by SIGINT after Ctrl-C during the release",
    {
      command: stubborn(1_000),
      faults: [{ ...at(900), kind: "hang", servers: "ABC", forMs: 1_000 }, ctrlC(1_500)],
    },
    "SIGINT",
    /the command exits with 0\n.*gets SIGINT/,
  ],
  [
    "still reports a lost lock after Ctrl-C has cut the grace period short",
    { faults: [{ ...at(500), kind: "forced release", key: 0 }, ctrlC(2_700)] },
    EXIT.lost.code,
    /was revoked[^]*gets SIGINT\n.*the command dies of SIGKILL/,
  ],
  [
    "cuts the grace period short on Ctrl-C, and still reports the timeout",
    { timeoutMs: 1_000, faults: [ctrlC(1_300)] },
    EXIT.timedOut.code,
    /gets SIGINT\n +1\.\d+s +the command dies of SIGKILL/,
  ],
  [
    "sends SIGTERM to the command alone, and to its child once the command has exited",
    {
      command: { runsMs: 10_000, onSignal: { exitsAfterMs: 2_000 }, exitCode: 0 },
      child: { runsMs: 10_000, onSignal: "dies", is: "in the group" },
      faults: [{ ...at(500), kind: "signal", signal: "SIGTERM" }],
    },
    0,
    /the command gets SIGTERM\n.*the command exits with 0[^]*its child .* dies of SIGTERM/,
  ],
  ["waits for what a successful command has left", leaving(10_000), 0, /its child .* exits with 0/],
  [
    "fails if it has to terminate that after ten seconds",
    leaving(10_300),
    EXIT.leftovers.code,
    / 10\.[12]\d+s +its child .* dies of SIGTERM[^]*the command itself succeeded/,
  ],
  [
    "ends that wait at its --timeout",
    { ...leaving(9_000), timeoutMs: 2_000 },
    EXIT.leftovers.code,
    / 2\.[01]\d+s +its child .* dies of SIGTERM/,
  ],
  ...(["SIGTERM", "SIGINT", "SIGHUP"] as const).map(
    (signal) =>
      [
        `ends that wait on ${signal}`,
        { ...leaving(9_000), faults: [{ ...at(2_000), kind: "signal", signal }] as Fault[] },
        signal === "SIGINT" ? signal : EXIT.leftovers.code,
        / 2\.[01]\d+s +its child .* dies of SIGTERM/,
      ] as const,
  ),
  [
    "ends that wait if the lock is lost, and doesn't repeat a leader's command",
    { ...leaving(9_000), mode: "--key a --leader", faults: [{ ...at(500), kind: "forced release", key: 0 }] },
    EXIT.leftovers.code,
    /was revoked[^]*the command itself succeeded/,
  ],
  [
    "doesn't wait for what a failed command has left",
    { ...leaving(9_000), command: { ...stubborn(100), exitCode: 3 } },
    3,
    / 0\.[34]\d+s +its child .* dies of SIGTERM/,
  ],
  [
    "sends Ctrl-C to the whole group",
    { child: { runsMs: 10_000, onSignal: "dies", is: "in the group" }, faults: [ctrlC(500)] },
    0,
    /its child .* dies of SIGINT/,
  ],
])("quorum-lock run %s", async (_, given, code, log) => {
  const { exitCode, lines } = await play({ ...PLAIN, ...given });
  expect([exitCode, lines.join("\n")]).toEqual([code, expect.stringMatching(log)]);
});

test("quorum-lock run doesn't start its command after a SIGTERM, even one just after it got the lock", async () => {
  for (let afterMs = 0; afterMs < 36; afterMs += 3) {
    const faults: Fault[] = [{ ...at(afterMs), isFromLaunch: true, kind: "signal", signal: "SIGTERM" }];
    expect(await play({ ...PLAIN, faults }), `${afterMs} ms`).toMatchObject({ exitCode: 143, attempts: [] });
  }
});

test.each<readonly [who: string, faults: readonly Fault[], killedAtMs: number]>([
  ["quorum-lock run", [ctrlC(500), ctrlC(1_000)], 1_000],
  ["the watchdog", [{ ...at(500), kind: "signal", signal: "SIGKILL" }], 2_000],
])(
  "%s waits for a killed command, although the host is suspended just then",
  async (_, faults, killedAtMs) => {
    const suspension: Fault = { ...at(killedAtMs + 5), kind: "suspended host", forMs: 70_000 };
    const { hasGivenUp, lines } = await play({ ...PLAIN, faults: [...faults, suspension] });
    expect([hasGivenUp, lines.join("\n")]).toEqual([
      false,
      expect.stringMatching(/FAULT: suspended host[^]*the command dies of SIGKILL/),
    ]);
  },
);
