/** Parses the arguments of a command. An unknown, missing or repeated option is an error with a hint. */
import { CommanderError } from "commander";
import { nearest } from "../../config/nearest.js";
import { readValue } from "../../config/entry.js";
import { formatValue } from "../../core/errors/errors.js";
import { commandOf } from "./command-of.js";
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
    rejectExtraWord(spec, words);
    rejectRepeatedOption(spec, values);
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

/** Commander rejects a missing argument, option or value, and an argument that is not among the choices. */
function parsed(
  spec: CommandSpec,
  args: readonly string[],
): { readonly values: Values; readonly words: readonly string[] } {
  // The caller prints the help or the error.
  const silent = { writeOut: () => undefined, writeErr: () => undefined };
  const command = commandOf(spec).allowExcessArguments().configureOutput(silent).exitOverride();

  const values = new Map<string, readonly string[]>();
  for (const name of Object.keys(spec.options)) {
    command.on(`option:${name}`, (value: string = "true") => {
      // If $KEY is empty in `--key $KEY --leader`, commander takes "--leader" for the key.
      if (isOption(value) && !args.includes(`--${name}=${value}`)) {
        throw usage(spec.name, `option --${name} needs a value; write --${name}=-… if it begins with a dash`);
      }
      values.set(name, [...(values.get(name) ?? []), value]);
    });
  }

  let problem: string | undefined;
  try {
    command.parse(args, { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.code === "commander.helpDisplayed") values.set("help", []);
    else problem = error.message.replace(/^error: /, "");
  }

  const dashes = args.indexOf("--");
  const literal = dashes === -1 ? [] : args.slice(dashes);
  rejectUnknownOption(
    spec,
    command.args.filter((arg) => !literal.includes(arg)),
  );
  if (problem !== undefined) throw usage(spec.name, problem);
  return { values, words: command.args };
}

/**
 * Commander would print the whole of `--password=secret`. It would also let `-h` hide an unknown option, so that
 * `run --key k psql -U app -h db` would succeed without running anything.
 */
function rejectUnknownOption({ name: command, options }: CommandSpec, unparsed: readonly string[]): void {
  const unknown = unparsed.find((arg) => isOption(arg) && arg !== "-h" && arg !== "--help");
  if (unknown === undefined) return;

  const flag = unknown.startsWith("--") ? unknown.replace(/=.*/s, "") : unknown.slice(0, 2);
  const known = [...Object.keys(options), "help"];
  const name = flag.replace(/^--?/, "");
  if (known.includes(name) || flag === "-h") throw usage(command, `option ${flag} takes no value`);
  const near = nearest(name, known);
  throw usage(command, `unknown option ${flag}${near === undefined ? "" : `; did you mean --${near}?`}`);
}

/** Commander would only say how many arguments there are. */
function rejectExtraWord(
  { name: command, positionals = [], runsCommand }: CommandSpec,
  words: readonly string[],
): void {
  const extra = words[positionals.length];
  if (extra === undefined) return;

  const takes = positionals.map(({ name }) => name).join(" and ");
  const separated = runsCommand === true ? ": put -- before the command" : "";
  const hint = takes === "" ? separated : `: ${command} takes one ${takes}, in quotes if it contains spaces`;
  throw usage(command, `unexpected argument ${formatValue(extra)}${hint}`);
}

/** Commander would silently use the last value. */
function rejectRepeatedOption({ name: command, options }: CommandSpec, values: Values): void {
  for (const [name, { length }] of values) {
    if (length > 1 && options[name]?.repeatable !== true) {
      throw usage(command, `option --${name} was given ${length} times, but is allowed only once`);
    }
  }
}

function isOption(arg: string): boolean {
  return arg.length > 1 && arg.startsWith("-");
}
