/** What `quorum-lock run` promises, whatever its options, its command and the faults. */
import { test } from "vitest";
import { EXIT, signalExitCode } from "../../../../../src/operator/cli/exit-codes.js";
import { fc } from "../../../../tools/fast-check.js";
import { scenario, WORST_CASES, type Fault, type Scenario } from "./scenario.js";
import { MAX_VALIDITY_MS } from "./servers.js";
import { play, type History } from "./world.js";

/** The clocks are checked every 100 ms, a watchdog may have to start, and SIGKILL takes a moment. */
const REACTION_MS = 200;

const PROPERTIES: Readonly<Record<string, (history: History, scenario: Scenario) => boolean>> = {
  // Nothing can kill another user's process, or act while the host is suspended.
  "the command is gone before any of its locks expires": ({ lapses }) =>
    !lapses.some((each) => each.kind === "expired" && each.isKillable && each.sinceResumeMs > REACTION_MS),

  "no lock is released while a process of the command is alive": ({ lapses }) =>
    !lapses.some(({ kind }) => kind === "released"),

  "the exit code tells the truth": (history, given) =>
    history.exitCode === undefined || truthfulCodes(history, given).includes(history.exitCode),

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

export function itKeepsItsPromises(scenarios: number): void {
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
  { mode, rival, timeoutMs }: Scenario,
): readonly number[] {
  const last = attempts.at(-1);
  const userSignals = faults.flatMap((fault) =>
    fault.kind === "signal" && fault.signal !== "SIGTSTP" ? [fault.signal] : [],
  );
  const isForwarded = (signal: NodeJS.Signals): boolean =>
    userSignals.some((each) => each === signal || (each === "SIGINT" && signal === "SIGKILL"));
  const wasLeftAlone = last?.signals.every(isForwarded) === true;
  const ranMs = last === undefined ? 0 : (last.ended?.atMs ?? Infinity) - last.startedMs;
  const mayHaveWaited = last === undefined || mode.includes("--leader");

  const hitServers = new Set(faults.flatMap((fault) => ("servers" in fault ? fault.servers.split("") : [])));
  // A watchdog that continues after a stop acts on its old deadline before it reads the newer ones.
  const isGrave = (fault: Fault): boolean =>
    stopsHolder(fault) || fault.kind === "stopped watchdog" || fault.kind === "forced release";
  const mayLoseLock = hitServers.size > 1 || faults.some(isGrave);
  const killedWatchdogs = faults.filter(({ kind }) => kind === "killed watchdog").length;

  return [
    wasLeftAlone && last.ended?.code,
    ...userSignals.map(signalExitCode),
    // A second Ctrl-C kills a command that is still waiting at its gate.
    last === undefined && isForwarded("SIGKILL") && signalExitCode("SIGKILL"),
    mayLoseLock && !mode.includes("--leader") && EXIT.lost.code,
    mayHaveWaited && mayLoseLock && EXIT.unavailable.code,
    mayHaveWaited &&
      (rival !== undefined || mayLoseLock) &&
      (mode.includes("--min-hold") ? EXIT.ok : EXIT.held).code,
    ranMs > (timeoutMs ?? Infinity) - REACTION_MS && EXIT.timedOut.code,
    killedWatchdogs > 3 && EXIT.internal.code,
  ].filter((code) => typeof code === "number");
}

function stopsHolder(fault: Fault): boolean {
  return fault.kind === "stopped holder" || fault.kind === "suspended host";
}
