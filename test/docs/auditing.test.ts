/** Keeps `docs/internals/auditing.md` true to the source. */
import { existsSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { ALL_BUGS } from "../planted/stale-bugs.js";
import FINDINGS from "../planted/mutant-findings.json" with { type: "json" };
import { coverage, FILES, isTrusted, linksIn, PAGE, section, SRC } from "../tools/trusted-files.js";

/** The checkers of the simulation that stand for a safety guarantee. */
const SAFETY_CHECKERS = ["exclusion", "tokens", "stale writes", "resurrection", "loss signal", "sharing"];

test("every link leads to the file that it names, or to one that declares the function", () => {
  const wrong = linksIn(PAGE).filter(({ name, path }) => {
    if (!existsSync(new URL(path, SRC))) return true;
    if (/(\.ts|\/)$/.test(name)) return name.replace(/\/$/, "") !== path;
    const own = name.split(".").at(-1);
    const declaration = new RegExp(`(function|class|type) ${own}\\b|^ +(async )?${own}[(<].*[{(]$`, "m");
    return !declaration.test(readFileSync(new URL(path, SRC), "utf8"));
  });
  expect(wrong).toEqual([]);
  expect(linksIn(PAGE).length).toBeGreaterThan(100);
});

test("every source file is either trusted, or has a reason not to be", () => {
  const undecided = FILES.filter(
    (file) => coverage("Trusted files", file) === coverage("Why nothing else", file),
  );
  expect(undecided).toEqual([]);
});

test("every rule is in a trusted file, and names a planted bug that exists", () => {
  const rules = section("The rules behind");
  expect(linksIn(rules).filter(({ path }) => !isTrusted(path))).toEqual([]);

  const rows = rules.split("\n").filter((line) => line.startsWith("|") && line.includes("../../src/"));
  const bugs = new Set(ALL_BUGS.map(({ name }) => name));
  expect(rows.filter((row) => !bugs.has(/\| _(.+)_ +\|$/.exec(row)?.[1] ?? ""))).toEqual([]);
  expect(rows.length).toBeGreaterThan(30);
});

test("every planted bug that violates a safety guarantee edits a trusted file", () => {
  const found = FINDINGS.filter(([, , checker]) => SAFETY_CHECKERS.includes(String(checker)));
  const unsafe = ALL_BUGS.filter(({ name }) => found.some(([bug]) => bug === name));
  const outside = unsafe.filter(({ edits }) =>
    edits.every(({ file }) => file.startsWith("src/") && !isTrusted(`${file.slice("src/".length)}.ts`)),
  );
  expect(outside.map(({ name }) => name)).toEqual([]);
  expect(unsafe.length).toBeGreaterThan(30);
});
