/** What commander has parsed, by the names of the flags. */
import { Option, type Command } from "commander";
import { CommandLineError, EXIT, type Ending } from "./exit-codes.js";

export interface Arguments {
  has(option: string): boolean;
  one(option: string): string | undefined;
  /** All values of a repeatable option. */
  all(option: string): readonly string[];
  /** A number, or a duration in milliseconds. */
  number(option: string): number | undefined;
  /** The arguments that aren't options. */
  readonly words: readonly string[];
}

/** Runs a command and resolves to how the process should end. */
export type Run = (args: Arguments) => Promise<Ending>;

export function argumentsIn(command: Command): Arguments {
  const get = (option: string) => command.getOptionValue(new Option(`--${option}`).attributeName());
  return {
    has: (option) => get(option) !== undefined,
    one: get,
    all: (option) => get(option) ?? [],
    number: get,
    words: command.args,
  };
}

export function usage(command: string, problem: string): CommandLineError {
  return new CommandLineError(EXIT.usage, `${problem} (see quorum-lock ${command} --help)`);
}
