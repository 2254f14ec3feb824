/**
 * Tests the checkers: they find every planted bug, each checker is needed for at least one bug, and a mutant
 * that no longer applies is reported. Mutants are planted in compiled code, so they run through the command
 * line.
 */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { CHECKERS } from "../../simulation/checkers/all.js";
import { MUTANTS } from "../mutants.js";
import { PROFILES } from "../../simulation/profiles.js";
import { readFindings } from "../run-mutants.js";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const LIMIT_MS = 1_500_000;

/** What the command printed, and its exit code. */
interface Ran {
  readonly code: number;
  readonly text: string;
}

/** The command as users run it. */
function sim(args: readonly string[]): Promise<Ran> {
  return node(["--max-semi-space-size=64", "scripts/sim.mjs", ...args]);
}

function node(args: readonly string[]): Promise<Ran> {
  return new Promise((resolve) => {
    const options = { cwd: ROOT, encoding: "utf8", timeout: LIMIT_MS } as const;
    execFile(process.execPath, args, options, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === "number" ? error.code : -1;
      resolve({ code, text: stdout + stderr });
    });
  });
}

/** For each checker a mutant that no other one sees. */
const ONLY_SEEN_BY: Readonly<Record<string, string>> = {
  exclusion: "half a quarantine",
  tokens: "proposals are not clamped",
  "stale writes": "the guard lets every write pass",
  resurrection: "heal of a forced release",
  "loss signal": "a loss is noticed by requests only",
  duration: "an extension exceeds the TTL that the owner states",
  liveness: "a quarantine that never ends",
  refusals: "one refusal makes a key count as held, without a quorum of replies",
  leaks: "a straggler is not released",
  queue: "the last waiter goes first",
  waking: "a call wakes nobody",
  turns: "tickets count backwards, so the latest arrival goes first",
  standstill: "a lost attempt releases without its ticket",
  calls: "nested calls in one job do not exclude each other",
  sharing: "a writer skips one slot",
};

describe("the simulation", () => {
  test("has at least 25 mutants, each with a name, a profile and a budget of its own", () => {
    expect(MUTANTS.length).toBeGreaterThanOrEqual(25);
    expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
    for (const { seenBy, profile, worlds } of MUTANTS) {
      for (const checker of seenBy) expect(Object.keys(CHECKERS)).toContain(checker);
      expect(Object.keys(PROFILES)).toContain(profile);
      expect(worlds).toBeGreaterThan(0);
    }
  });

  test("has a recorded finding for each mutant within its budget", () => {
    const findings = readFindings(new URL("../mutant-findings.json", import.meta.url));
    expect(findings.map(({ name }) => name)).toEqual(MUTANTS.map(({ name }) => name));
    for (const { name, world, checker } of findings) {
      const mutant = MUTANTS.find((each) => each.name === name);
      expect(world).toBeLessThanOrEqual(mutant?.worlds ?? 0);
      expect(mutant?.seenBy).toContain(checker);
    }
  });

  test(
    "sees every mutant within its budget",
    async () => {
      const { code, text } = await sim(["--mutants"]);
      expect(text).not.toContain("SURVIVED");
      expect(text).toContain(`${MUTANTS.length} of ${MUTANTS.length} mutants were seen.`);
      for (const [checker, name] of Object.entries(ONLY_SEEN_BY)) {
        expect(text).toContain(`seen     ${name}: by ${checker} alone in world`);
      }
      expect(code).toBe(0);
    },
    LIMIT_MS,
  );

  test("has a mutant for each checker that no other checker sees", () => {
    expect(Object.keys(ONLY_SEEN_BY).sort()).toEqual(Object.keys(CHECKERS).sort());
    for (const [checker, name] of Object.entries(ONLY_SEEN_BY)) {
      expect(MUTANTS.find((mutant) => mutant.name === name)?.seenBy).toEqual([checker]);
    }
  });
});
