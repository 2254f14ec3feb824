import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { shellWord } from "../../../../../src/operator/cli/output/shell-word.js";

test.each(["a#permit-1", "it's $HOME", "größe", "a\nb", "a\u202eb'\\\u001b[2Jc"])(
  "a shell reads %j back from a word without invisible characters",
  (text) => {
    const word = shellWord(text);
    expect(word).not.toMatch(/\p{C}/u);
    expect(execFileSync("bash", ["-c", `printf %s ${word}`], { encoding: "utf8" })).toBe(text);
  },
);
