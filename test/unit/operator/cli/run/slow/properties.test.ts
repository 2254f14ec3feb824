import { expect, test } from "vitest";
import { EXIT } from "../../../../../../src/operator/cli/exit-codes.js";
import { itKeepsItsPromises } from "../properties.cases.js";
import type { Fault, Scenario } from "../scenario.js";
import { play, type Oddities } from "../world.js";

itKeepsItsPromises(100);

const stubborn = (runsMs: number) => ({ runsMs, onSignal: "ignores", exitCode: 0 }) as const;
const at = (afterMs: number) => ({ afterMs, isFromLaunch: false, times: 1 }) as const;
const ctrlC = (afterMs: number): Fault => ({ ...at(afterMs), kind: "signal", signal: "SIGINT" });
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

test.each<readonly [string, Partial<Scenario> & Oddities, exitCode: number | undefined, log: RegExp]>([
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
    "fails if the command itself survives a second Ctrl-C",
    { isForeign: true, faults: [ctrlC(500), ctrlC(1_000)] },
    EXIT.internal.code,
    /could not be killed/,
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
