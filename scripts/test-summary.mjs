/** Collects what the tests pass to test/support/summary.ts, and prints it last. */
// @ts-check
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** @returns {string} a scratch folder, which is removed when the process exits */
export function printSummaryAtExit(print = console.log) {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-tests-"));
  process.env["QL_SUMMARY"] = folder;
  process.once("exit", () => {
    printSummary(folder, print);
    rmSync(folder, { recursive: true });
  });
  return folder;
}

/** @param {string} folder @param {(text: string) => void} print */
function printSummary(folder, print) {
  const sections = {
    "PROPERTIES THAT HELD, with their numbers of random scenarios": joinByName(linesOf(folder, "properties")),
    REPEATED: linesOf(folder, "repeated"),
    // Many tests are skipped for the same reason.
    SKIPPED: [...new Set(linesOf(folder, "skipped"))],
    MISSING: [...new Set(linesOf(folder, "missing"))],
    FAILED: [...new Set(linesOf(folder, "failed"))],
  };
  for (const [title, lines] of Object.entries(sections)) {
    if (lines.length > 0) print(`\n${title}:\n${lines.map((line) => `- ${line}`).join("\n")}`);
  }
}

/** @param {string} folder @param {string} section @returns {string[]} */
function linesOf(folder, section) {
  const file = join(folder, section);
  if (!existsSync(file)) return [];
  return readFileSync(file, "utf8")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
}

/** Turns the lines "a: 1" and "a: 2" into "a: 1, 2". @param {string[]} lines */
function joinByName(lines) {
  const values = new Map();
  for (const [name, value] of lines.map((line) => line.split(": ")))
    values.set(name, [...(values.get(name) ?? []), value]);
  return [...values].map(([name, all]) => `${name}: ${all.sort().join(", ")}`);
}
