/** Declares a command of the table to commander, which parses its arguments and formats its help. */
import { Argument, Command, Option } from "commander";
import type { CommandOption, CommandSpec, PositionalSpec } from "./command-spec.js";

export function commandOf(spec: CommandSpec): Command {
  const command = new Command(`quorum-lock ${spec.name}`)
    .description(spec.summary)
    .usage(usageOf(spec))
    .helpOption("-h, --help", "show this help");

  for (const positional of spec.positionals ?? []) {
    const { about, values } = positional;
    const argument = new Argument(termOf(positional), about);
    command.addArgument(values === undefined ? argument : argument.choices(values));
  }

  for (const [name, declared] of Object.entries(spec.options)) {
    const { type, about, required } = declared;
    const words = type.kind === "word" ? `: ${type.words.join(", ")}` : "";
    command.addOption(
      new Option(flagsOf(name, declared), about + words).makeOptionMandatory(required === true),
    );
  }
  return command;
}

/** Unlike commander's own usage line, this one shows the required options. */
function usageOf({ positionals = [], options, runsCommand }: CommandSpec): string {
  const required = Object.entries(options)
    .filter(([, each]) => each.required === true)
    .map(([name, each]) => flagsOf(name, each));
  const command = runsCommand === true ? ["-- COMMAND [ARG...]"] : [];
  return [...positionals.map(termOf), ...required, "[options]", ...command].join(" ");
}

function termOf({ name, optional }: PositionalSpec): string {
  return optional === true ? `[${name}]` : `<${name}>`;
}

function flagsOf(name: string, { type, placeholder, default: value }: CommandOption): string {
  return type.kind === "flag" ? `--${name}` : `--${name} <${placeholder ?? value}>`;
}
