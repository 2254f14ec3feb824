// Every command line in the docs, comments and messages must have a valid command, arguments and options.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { COMMANDS } from "../../integration/cli/commands.js";
import { readCommonOptions } from "../../../src/operator/cli/common-options.js";
import { parse } from "../../../src/operator/cli/dispatch.js";
import { readRunSettings } from "../../../src/operator/cli/run/settings.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

interface CommandLine {
  readonly where: string;
  readonly words: readonly string[];
}

function files(folder: string, ending: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(ending) && !file.startsWith(".vitepress"))
    .map((file) => `${folder}/${file}`);
}

/** Whole command lines in fenced blocks of a shell. */
function linesOf(file: string): readonly CommandLine[] {
  const text = readFileSync(join(ROOT, file), "utf8");
  return [...text.matchAll(/^( *)```sh\n([\s\S]*?)^\1```$/gm)].flatMap((block) => {
    const first = text.slice(0, block.index).split("\n").length + 1;
    const code = (block[2] ?? "").replace(/\\\n\s*/g, (joined) => " ".repeat(joined.length));
    return code.split("\n").flatMap((line, i): readonly CommandLine[] => {
      const [, command] = /^\s*(?:node_modules\/\.bin\/)?quorum-lock (.*?)(?:\s+#.*)?$/.exec(line) ?? [];
      if (command === undefined) return [];
      return [
        {
          where: `${file}:${first + i}`,
          words: [...command.matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted ?? word),
        },
      ];
    });
  });
}

const PAGES = ["README.md", ...files("docs", ".md")];

describe("command lines in the docs", () => {
  const lines = PAGES.flatMap(linesOf);

  test("are found", () => {
    expect(lines.length).toBeGreaterThan(12);
  });

  for (const { where, words } of lines) {
    test(`${where}: quorum-lock ${words.join(" ").slice(0, 60)}`, async () => {
      const [name] = words;
      const spec = COMMANDS.find((each) => each.name === name);
      if (spec === undefined) throw new Error(`there is no command ${name}`);
      // The guides assume that the reader has configured a backend. Nothing connects to it.
      vi.stubEnv("QUORUM_LOCK_BACKENDS", "postgres://app@db.internal/app");
      onTestFinished(() => void vi.unstubAllEnvs());
      const given = parse(words).args;
      if (name === "run") await readRunSettings(given);
      else if (spec.options.includes("backend")) await readCommonOptions(given);
    });
  }
});

describe("commands that texts mention", () => {
  const mentions = [...PAGES, ...files("src", ".ts")].flatMap((file) => {
    const whole = readFileSync(join(ROOT, file), "utf8");
    // In code, a backtick may begin a message about quorum-lock itself.
    const prose = /^\s*(\/\*\*|\*|\/\/)|run quorum-lock/;
    const text = file.endsWith(".ts")
      ? whole
          .split("\n")
          .filter((line) => prose.test(line))
          .join("\n")
      : whole;
    return [...text.matchAll(/`quorum-lock ([a-z-]+)((?: [^`\n]*)?)`|run quorum-lock ([a-z-]+)/g)].map(
      ([whole, name, rest = "", other]) => ({ file, whole, name: name ?? other ?? "", rest }),
    );
  });

  test("exist, with their options", () => {
    expect(mentions.length).toBeGreaterThan(20);
    const wrong = mentions.filter(({ name, rest }) => {
      if (name === "help") return false;
      const spec = COMMANDS.find((each) => each.name === name);
      const [own = ""] = rest.split(" -- ");
      const options = [...own.matchAll(/--([a-z-]+)/g)].map(([, option = ""]) => option);
      return (
        spec === undefined || options.some((option) => option !== "help" && !spec.options.includes(option))
      );
    });
    // A placeholder for a command is written in capitals.
    expect(wrong.map(({ file, whole }) => `${file}: ${whole}`)).toEqual([]);
  });
});
