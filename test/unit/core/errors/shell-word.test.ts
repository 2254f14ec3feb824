import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { formatKey } from "../../../../src/core/errors/format.js";
import { LockHeldError } from "../../../../src/index.js";
import { keyText, printable } from "../../../../src/operator/diagnosis/text.js";

const KEYS = [
  [
    "a#permit-1",
    "größe",
    "e\u0301",
    "🔒",
    "two  words",
    "it's $HOME",
    "$5",
    "`id`",
    "a\\b",
    'say "hi"',
    "go!",
  ],
  ["~", "~/a", "#1", "=ls", "*", "a?", "[ab]", "{a,b}", "a;b", "a&b", "a|b", "(a)", "<a>", "it's"],
  ["a\nb", "a\tb", "a\u00a0b", "a\u200db", "م\u200c", "a\u202eb'\\\u001b[2Jc", "\u200bf"],
].flat();

function readByShell(words: string): readonly string[] {
  const read = execFileSync("bash", ["-c", `printf '%s\\0' ${words}`], { encoding: "utf8" });
  return read.split("\0").slice(0, -1);
}

test.each([keyText, formatKey])("a shell reads every key back from %o", (print) => {
  const words = KEYS.map((key) => print(key)).join(" ");
  expect(words).not.toMatch(/[\p{C}\u00a0]/u);
  expect(readByShell(words)).toEqual(KEYS);
});

test.each(["👩\u200d💻", "👩🏽\u200d🚀", "🏳\ufe0f\u200d🌈", "نامه\u200cها", "क्\u200dष"])(
  "a joiner that belongs to the spelling of %s is shown as text",
  (key) => {
    const shown = [keyText(key), formatKey(key), printable(keyText(key))];
    expect(shown).toEqual(shown.map(() => `"${key}"`));
    expect(readByShell(keyText(key))).toEqual([key]);
    expect(new LockHeldError(key).message).toContain(`"${key}"`);
  },
);

test("an ordinary key needs no quotes in a table, and has double quotes in a message", () => {
  expect(["invoice:7#permit-1", "größe", "a b"].map(keyText)).toEqual([
    "invoice:7#permit-1",
    "größe",
    '"a b"',
  ]);
  expect(new LockHeldError("invoice:7").message).toContain('lock "invoice:7" is held');
  expect(new LockHeldError("$5").message).toContain("lock '$5' is held");
});

test("a message leaves out the password in a key, and most of a long key", () => {
  expect(formatKey("postgres://app:$ecret@db/app")).not.toContain("ecret");
  expect(formatKey("$".repeat(200))).toMatch(/^.{1,70}\(200 characters\)$/);
});
