/** Keeps the lists of trusted files true to the source. */
import { join } from "node:path/posix";
import { expect, test } from "vitest";
import { ALL_BUGS, LISTS as BUGS } from "../../mutants/all-bugs.js";
import FINDINGS from "../../mutants/findings.json" with { type: "json" };
import { FILES, isTrusted, LISTS, listsOf } from "../../support/trusted-files.js";

/** The checkers of the simulation that stand for a safety guarantee. */
const SAFETY_CHECKERS = ["exclusion", "tokens", "stale writes", "resurrection", "loss signal", "sharing"];

test("every source file is either trusted, or has a reason not to be", () => {
  expect(FILES.filter((file) => listsOf(file).length !== 1)).toEqual([]);
});

test("every listed file exists", () => {
  const listed = LISTS.flatMap((files) => Object.entries(files)).flatMap(([folder, names]) =>
    names.split(" ").map((name) => (name === "*" ? `${folder}/` : join(folder, `${name}.`))),
  );
  expect(listed.filter((path) => !FILES.some((file) => file.startsWith(path)))).toEqual([]);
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

test("no planted bug in a store's conditions edits an untrusted file", () => {
  const edits = [...BUGS.adapters, ...BUGS.guards, ...BUGS["stored-format"]].flatMap((bug) => bug.edits);
  const edited = edits.map(({ file }) => file.replace(/^src\//, ""));
  const files = FILES.filter((file) => edited.includes(file) || edited.includes(file.replace(/\.ts$/, "")));
  expect(files.filter((file) => !isTrusted(file))).toEqual([]);
  expect(files.length).toBeGreaterThan(10);
});
