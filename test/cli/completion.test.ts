// The completion scripts in real shells.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { COMMANDS } from "../../src/operator/cli/command-table.js";
import { bashCompletion, zshCompletion } from "../../src/operator/cli/commands/completion.js";
import { inTerminal } from "./in-terminal.js";
import { test } from "./running-cli.js";

/** The completions of bash for the last word. */
function offered(...words: readonly string[]): readonly string[] {
  const script = `${bashCompletion(COMMANDS)}
COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _quorum_lock; printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout, stderr, status } = spawnSync(
    "bash",
    ["--norc", "--noprofile", "-c", script, "bash", ...words],
    {
      encoding: "utf8",
      timeout: 10_000,
    },
  );
  expect([status, stderr]).toEqual([0, ""]);
  return stdout.split("\n").filter((line) => line !== "");
}

/** Typed words, and the expected completions. */
const TYPED: readonly (readonly [keys: string, becomes: RegExp])[] = [
  ["quorum-lock quar\t", /quorum-lock quarantine /],
  ["quorum-lock raise-token k --at\t", /quorum-lock raise-token k --at-least/],
  ["quorum-lock run --restart-guard str\t", /quorum-lock run --restart-guard strict/],
  ["quorum-lock completion z\t", /quorum-lock completion zsh/],
  ["quorum-lock run --key k -- mkfi\t", /quorum-lock run --key k -- mkfifo/],
];

describe("completion in bash", () => {
  test("offers every command first", () => {
    expect(offered("quorum-lock", "")).toEqual([
      ...COMMANDS.map(({ name }) => name),
      "help",
      "--help",
      "--version",
    ]);
    expect(offered("quorum-lock", "in")).toEqual(["inspect", "init"]);
    expect(offered("quorum-lock", "help", "li")).toEqual(["list"]);
  });

  test("offers exactly the options of each command", () => {
    for (const spec of COMMANDS) {
      const options = Object.keys(spec.options).map((option) => `--${option}`);
      const rest = spec.runsCommand === true ? ["--"] : [];
      expect(offered("quorum-lock", spec.name, "--")).toEqual([...options, "--help", ...rest]);
    }
  });

  test("offers the values of an option where they are known, in both ways of writing it, and else nothing", () => {
    expect(offered("quorum-lock", "check", "--restart-guard", "")).toEqual(["auto", "strict", "off"]);
    expect(offered("quorum-lock", "check", "--restart-guard", "=", "s")).toEqual(["strict"]);
    expect(offered("quorum-lock", "check", "--restart-guard", "=")).toEqual(["auto", "strict", "off"]);
    expect(offered("quorum-lock", "check", "--backend", "r")).toEqual([]);
    expect(offered("quorum-lock", "completion", "")).toEqual(["bash", "zsh", "--help"]);
  });

  test("leaves what follows -- to the other command", ({ folder }) => {
    writeFileSync(join(folder, "a file.sh"), "");
    expect(offered("quorum-lock", "run", "--", join(folder, "a"))).toEqual([join(folder, "a file.sh")]);
    expect(new Set(offered("quorum-lock", "run", "--key", "k", "--", "mkfif"))).toEqual(new Set(["mkfifo"]));
  });
});

const HAS_ZSH = spawnSync("zsh", ["--version"]).status === 0;

test.for(HAS_ZSH ? ["bash", "zsh"] : ["bash"])(
  "works when it is typed into an interactive %s",
  async (name, { folder }) => {
    const file = join(folder, ".zshrc");
    const isZsh = name === "zsh";
    const script = isZsh
      ? `autoload -Uz compinit && compinit -u\n${zshCompletion(COMMANDS)}`
      : bashCompletion(COMMANDS);
    writeFileSync(file, `${script}\nPS1='> '\n`);
    for (const [keys, becomes] of TYPED) {
      const options = isZsh ? ["-i"] : ["--rcfile", file, "-i"];
      const shell = inTerminal([name, ...options], { env: { ZDOTDIR: folder } });
      await shell.shows(/> $/);
      shell.type(keys);
      await shell.shows(becomes);
      shell.type("\u0003exit\n");
    }
  },
);
