import { readFileSync } from "node:fs";
import { nearest } from "../../config/nearest.js";
import { COMMANDS } from "./command-table.js";
import { EXIT } from "./exit-codes.js";
import { helpOf, mainHelp } from "./help.js";
import { parseArguments, usage } from "./parse-arguments.js";
import { print } from "./output/terminal.js";

/** Runs a command line. Resolves to the exit code; rejects with an error for `explain`. */
export async function dispatch(args: readonly string[]): Promise<number> {
  const [name, ...rest] = args;
  switch (name) {
    case undefined:
      throw usage("", `no command given: use one of ${COMMANDS.map((each) => each.name).join(", ")}`);
    case "--help":
    case "-h":
    case "help":
      if (name === "help" && rest[0] !== undefined) return runCommand(rest[0], ["--help"]);
      print(mainHelp());
      return EXIT.ok.code;
    case "--version":
    case "-v":
      print(version());
      return EXIT.ok.code;
    default:
      return runCommand(name, rest);
  }
}

async function runCommand(name: string, argv: readonly string[]): Promise<number> {
  const spec = COMMANDS.find((each) => each.name === name);
  if (spec === undefined) throw usage("", unknown(name));
  const args = parseArguments(spec, argv);
  if (args.has("help")) {
    print(helpOf(spec));
    return EXIT.ok.code;
  }
  const run = await spec.load();
  return run(args);
}

function unknown(name: string): string {
  const isOption = name.startsWith("-");
  const names = isOption ? ["--help", "--version"] : COMMANDS.map((each) => each.name);
  const near = nearest(name, names) ?? names.find((each) => name.includes(each));
  return `unknown ${isOption ? "option" : "command"} ${name}${near === undefined ? "" : `; did you mean ${near}?`}`;
}

function version(): string {
  // This code is published in dist/bin/.
  const file = new URL("../../package.json", import.meta.url);
  return (JSON.parse(readFileSync(file, "utf8")) as { version: string }).version;
}
