/** The help texts, generated from the command table. */
import { Command } from "commander";
import { commandOf } from "./command-of.js";
import type { CommandSpec } from "./command-spec.js";
import { COMMANDS, COMMON } from "./command-table.js";

export function mainHelp(): string {
  const program = new Command("quorum-lock")
    .description("distributed locks and run-once jobs")
    .usage("<COMMAND> [options]")
    .option("-v, --version", "show the version")
    .helpOption("-h, --help", "show this help")
    .helpCommand("help <COMMAND>", "show the options of a command");
  for (const { name, summary } of COMMANDS) program.command(name).description(summary);

  return `${program.helpInformation()}
Example: quorum-lock run --backend redis://localhost --key hello -- echo locked
Each backend type needs its client package (Redis: npm install ioredis).`;
}

export function helpOf(spec: CommandSpec): string {
  const command = commandOf(spec);
  for (const option of command.options) if (option.name() in COMMON) option.helpGroup("Common options:");

  const { details, example } = spec;
  const examples = example === undefined ? [] : [`Example:\n  ${example.join(" \\\n    ")}`];
  return [command.helpInformation().trimEnd(), details, exitCodesText(spec), ...examples].join("\n\n");
}

function exitCodesText({ exits, runsCommand }: CommandSpec): string {
  const row = (code: number | string, brief: string): string => `  ${String(code).padEnd(7)}${brief}`;
  const others =
    runsCommand === true
      ? [row("128+n", "signal n"), row("other", "COMMAND's own")]
      : [row(130, "after Ctrl-C")];
  return ["Exit codes:", ...exits.map(({ code, brief }) => row(code, brief)), ...others].join("\n");
}
