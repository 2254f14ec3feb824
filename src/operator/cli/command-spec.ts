/** The types of the command table, and of the parsed arguments that a command receives. */
import type { OptionSpec } from "../../config/schema.js";
import type { ExitCode } from "./exit-codes.js";

export interface Arguments {
  has(option: string): boolean;
  one(option: string): string | undefined;
  /** All values of a repeatable option. */
  all(option: string): readonly string[];
  /** The option's number, duration in milliseconds, or default. Throws an `InvalidConfigError` for an invalid value. */
  number(option: string): number | undefined;
  /** An argument by its name in the table; "" if it is missing. */
  positional(name: string): string;
  /** The arguments after the first `--`, for `run`. */
  readonly command: readonly string[];
}

export interface CommandOption extends OptionSpec {
  readonly repeatable?: true;
  readonly required?: true;
}

export interface PositionalSpec {
  readonly name: string;
  readonly about: string;
  readonly optional?: true;
  /** The allowed values, if the list is short. */
  readonly values?: readonly string[];
}

/** Runs a command and resolves to the exit code. */
export type Run = (args: Arguments) => Promise<number>;

export interface CommandSpec {
  readonly name: string;
  /** At most 60 characters. */
  readonly summary: string;
  readonly positionals?: readonly PositionalSpec[];
  readonly options: Readonly<Record<string, CommandOption>>;
  /** `-- COMMAND [ARG...]` follows the options. */
  readonly runsCommand?: true;
  readonly details: string;
  readonly exits: readonly ExitCode[];
  readonly example?: readonly string[];
  /** Commands are loaded on demand, because help and completion don't need their code. */
  readonly load: () => Promise<Run>;
}
