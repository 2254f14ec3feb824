/** The fault report can fail, and says so. */
import { execFileSync } from "node:child_process";
import { pathToFileURL } from "node:url";
import { expect, test, vi } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { ROOT, TIMEOUT_MS } from "../run-chaos.js";
import type { Verdict } from "../verdict.js";
import { runControl } from "./control.js";
import { hasPassed, reportPage, type Report } from "./page.js";

await describeWithServer("redis-7", "the control", () => {
  test("gives a lock two holders with redlock only", { timeout: TIMEOUT_MS }, async () => {
    execFileSync(process.execPath, ["scripts/extras.mjs", "--bench"], { cwd: ROOT });
    vi.stubEnv("QL_DIST", pathToFileURL(`${ROOT}dist/`).href);
    const once = { restarts: 1, porcupine: undefined };

    expect(await runControl("redlock", once)).toMatchObject({ grants: 2, violations: [{ checker: "lock" }] });
    expect(await runControl("quorum-lock", once)).toMatchObject({ grants: 2, violations: [] });
  });
});

const CLEAN = { restarts: 1, grants: 2, violations: [] };
const CAUGHT = { ...CLEAN, violations: ["lock", "porcupine"].map((checker) => ({ checker, what: "" })) };

function reportWith(changes: Partial<Verdict> | undefined): Report {
  const counts = { holds: 9, handovers: 5, faultsInAll: 3, writes: { accepted: 9, stale: 1, failed: 0 } };
  const rest = { faults: {}, overlapsOutside: 0, violations: [], skipped: [], phases: [] };
  const verdict = changes && ({ ...counts, ...rest, ...changes } as Verdict);
  return { setups: [{ name: "a", words: "", verdict }], redlock: CAUGHT, ours: CLEAN, redlockVersion: "5" };
}

test.each<[string, Report, boolean]>([
  ["a clean run", reportWith({}), true],
  ["a violation", reportWith({ violations: ["two holders"] }), false],
  ["a setup that didn't run", reportWith(undefined), false],
  ["a setup without faults", reportWith({ faultsInAll: 0 }), false],
  ["a control that isn't caught", { ...reportWith({}), redlock: CLEAN }, false],
  ["two holders of our own in the control", { ...reportWith({}), ours: CAUGHT }, false],
])("the page tells the truth about %s", (_, report, passes) => {
  expect([hasPassed(report), reportPage(report).includes("This run has failed")]).toEqual([passes, !passes]);
});
