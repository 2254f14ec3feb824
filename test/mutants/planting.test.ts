import { describe, expect, test } from "vitest";
import { byTest } from "./bug.js";
import { isCrash } from "./crash.js";
import { applyEdit } from "./edit.js";
import { problemsOf } from "./stale-bugs.js";

describe("an edit", () => {
  const edit = { file: "example", find: "if (isDue(run, now)) start();", put: "start();" };

  test("matches whatever the whitespace, comments and trailing commas", () => {
    const source =
      "before();\nif (\n  isDue(\n    run, // The next one.\n    now,\n  )\n)\n  start();\nafter();";
    expect(applyEdit(source, edit)).toBe("before();\nstart();\nafter();");
  });

  test("matches neither a comment nor part of a name", () => {
    expect(() => applyEdit(`// ${edit.find}`, edit)).toThrow("0 times");
    expect(() => applyEdit("overdue > 0", { ...edit, find: "due > 0" })).toThrow("0 times");
  });

  test("can match inside string literals, as often as it says", () => {
    const inLua = { file: "example", find: "if isDue then", put: "if true then", inStrings: 1 };
    expect(applyEdit('"if isDue then start() end"', inLua)).toBe('"if true then start() end"');
    expect(() => applyEdit(inLua.find.repeat(2), inLua)).toThrow("2 times");
  });

  test("must not be ambiguous", () => {
    expect(() => applyEdit(edit.find.repeat(2), edit)).toThrow("2 times");
  });
});

describe("the check of planted bugs", () => {
  const problemsWith = (find: string, put: string): readonly string[] =>
    problemsOf({ name: "example", edits: [{ file: "src/core/protocol/quorum", find, put }] });

  test("accepts a bug that applies", () => {
    expect(problemsWith("quorum >= majority(n)", "quorum >= Math.min(1, n)")).toEqual([]);
  });

  test.each([
    ["whose code is gone", "quorum >= minority(n)", "true", "0 times"],
    ["that uses a name which was renamed", "quorum >= majority(n)", "votes >= 1", "doesn't declare votes"],
    ["that uses such a name as a shorthand", "quorum >= majority(n)", "({ votes })", "doesn't declare votes"],
    ["that uses a private field which is gone", "quorum >= majority(n)", "n.#core", "doesn't declare #core"],
    ["that breaks the syntax", "quorum >= majority(n)", "quorum >= (", "doesn't parse"],
  ])("reports a bug %s", (_, find, put, problem) => {
    expect(problemsWith(find, put).join()).toContain(problem);
  });

  test("reports a bug whose test file is gone", () => {
    const caughtBy = byTest("test/gone.test.ts", "anything");
    expect(problemsOf({ name: "example", edits: [], caughtBy }).join()).toContain(caughtBy.file);
  });
});

describe("a failure", () => {
  const missing = "TypeError: Cannot read properties of undefined (reading 'token')";

  test.each([
    "ReferenceError: core is not defined",
    "Not true: tokens increase.\nlease.renew is not a function",
    `${missing}\n    at run (src/core/locker/vote/attempt.ts:1:1)\n    at test/unit/example.test.ts:1:1`,
  ])("is a crash if it says %j", (message) => {
    expect(isCrash(message)).toBe(true);
  });

  test.each([
    "AssertionError: expected 2 to be 1",
    "TypeError: ttlMs must be a number",
    `${missing}\n    at test/unit/example.test.ts:1:1`,
  ])("is no crash if it says %j", (message) => {
    expect(isCrash(message)).toBe(false);
  });
});
