/** Parses the arguments of a command. An unknown, missing or repeated option is an error with a hint. */
import { parseArgs, type ParseArgsConfig } from "node:util";
import { nearest } from "../config/nearest.js";
import { readValue } from "../config/entry.js";
import { formatValue } from "../errors/errors.js";
import type { Arguments, CommandSpec } from "./command-spec.js";
import { CommandLineError, EXIT } from "./exit-codes.js";

/** Throws a {@link CommandLineError}. With `--help`, nothing else is required. */
export function parseArguments(spec: CommandSpec, args: readonly string[]): Arguments {
  if (spec.runsCommand === true && isMangledByYarn(args)) {
    const remedy = `type "yarn quorum-lock -- ${spec.name} OPTIONS -- COMMAND", or use node_modules/.bin/quorum-lock`;
    throw usage(spec.name, `Yarn 1 drops the first -- and the options before it: ${remedy}`);
  }

  const dashes = spec.runsCommand === true ? args.indexOf("--") : -1;
  const { values, words } = parsed(spec, dashes === -1 ? args : args.slice(0, dashes));
  if (!values.has("help")) {
    checkPositionals(spec, words);
    checkOptions(spec, values);
  }

  const all = (option: string): readonly string[] => values.get(option) ?? [];
  return {
    has: (option) => values.has(option),
    one: (option) => all(option)[0],
    all,
    number(option) {
      const { type, default: fallback } = spec.options[option] ?? {};
      const text = all(option)[0] ?? fallback;
      if (text === undefined || type === undefined) return undefined;
      return Number(readValue({ text, place: { kind: "option", name: `--${option}` } }, type));
    },
    positional: (name) => words[spec.positionals?.findIndex((each) => each.name === name) ?? -1] ?? "",
    command: dashes === -1 ? [] : args.slice(dashes + 1),
  };
}

export function usage(command: string, problem: string): CommandLineError {
  const help = command === "" ? "quorum-lock --help" : `quorum-lock ${command} --help`;
  return new CommandLineError(EXIT.usage, `${problem} (see ${help})`);
}

/**
 * Yarn 1 turns `yarn quorum-lock run --key k -- ls -l` into `run ls -l`, which begins with a word instead of an option.
 * This is checked first. Otherwise we would complain about `-l`, or print our help and succeed if it were `-h`.
 */
function isMangledByYarn([first]: readonly string[]): boolean {
  const isYarn1 = process.env["npm_config_user_agent"]?.startsWith("yarn/1.") === true;
  return isYarn1 && first?.startsWith("-") === false;
}

type Values = ReadonlyMap<string, readonly string[]>;

function checkPositionals(
  { name: command, positionals = [], runsCommand }: CommandSpec,
  words: readonly string[],
): void {
  const extra = words[positionals.length];
  if (extra !== undefined) {
    const takes = positionals.map(({ name }) => name).join(" and ");
    const separated = runsCommand === true ? ": put -- before the command" : "";
    const hint =
      takes === "" ? separated : `: ${command} takes one ${takes}, in quotes if it contains spaces`;
    throw usage(command, `unexpected argument ${formatValue(extra)}${hint}`);
  }
  for (const [index, { name, about, optional, values }] of positionals.entries()) {
    const word = words[index];
    if (word === undefined && optional !== true) throw usage(command, `${name} is missing: ${about}`);
    if (word !== undefined && values?.includes(word) === false) {
      throw usage(command, `${name} must be one of ${values.join(", ")}; got ${formatValue(word)}`);
    }
  }
}

function checkOptions({ name: command, options }: CommandSpec, values: Values): void {
  for (const [name, { about, required, repeatable }] of Object.entries(options)) {
    const count = values.get(name)?.length ?? 0;
    if (count === 0 && required === true) throw usage(command, `option --${name} is missing: ${about}`);
    if (count > 1 && repeatable !== true) {
      throw usage(command, `option --${name} was given ${count} times, but is allowed only once`);
    }
  }
}

function parsed(
  { name: command, options }: CommandSpec,
  args: readonly string[],
): { readonly values: Values; readonly words: readonly string[] } {
  const types: NonNullable<ParseArgsConfig["options"]> = { help: { type: "boolean", short: "h" } };
  for (const [name, { type }] of Object.entries(options)) {
    types[name] = { type: type.kind === "flag" ? "boolean" : "string" };
  }

  const values = new Map<string, string[]>();
  const words: string[] = [];
  for (const token of parseArgs({ args: [...args], options: types, strict: false, tokens: true }).tokens) {
    if (token.kind === "positional") words.push(token.value);
    if (token.kind !== "option") continue;
    const { name, rawName, value, inlineValue } = token;
    const type = types[name]?.type;
    if (type === undefined) {
      const near = nearest(name, Object.keys(types));
      const hint = near === undefined ? "" : `; did you mean --${near}?`;
      throw usage(command, `unknown option ${rawName}${hint}`);
    }
    if (type === "boolean" && value !== undefined) throw usage(command, `option --${name} takes no value`);
    if (type === "string" && value === undefined) throw usage(command, `option --${name} needs a value`);
    if (inlineValue === false && value.length > 1 && value.startsWith("-")) {
      throw usage(command, `option --${name} needs a value; write --${name}=-… if it begins with a dash`);
    }
    values.set(name, [...(values.get(name) ?? []), value ?? "true"]);
  }
  return { values, words };
}
