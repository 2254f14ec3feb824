import { readFileSync } from "node:fs";
import { Command, CommanderError } from "commander";
import { argumentsIn, usage } from "./arguments.js";
import { CommandLineError, EXIT } from "./exit-codes.js";
import { print, writeStderr } from "./output/terminal.js";
import { addCommands } from "./program.js";

/** Runs a command line. Resolves to the exit code; rejects with an error for `explain`. */
export async function dispatch(argv: readonly string[]): Promise<number> {
  let run = async (): Promise<number> => EXIT.ok.code;
  const program = new Command("quorum-lock")
    .exitOverride()
    .configureOutput({
      writeOut: (text) => print(text.trimEnd()),
      writeErr: writeStderr,
      outputError: () => undefined,
    })
    .option("-v, --version", "show the version")
    .on("option:version", () => {
      print(version());
      throw new CommanderError(EXIT.ok.code, "commander.version", "");
    });
  addCommands(program, (load, command) => {
    // In `run --key k ./job --cron …`, the job would get our option, and every host would run it.
    if (command.name() === "run" && argv.at(-command.args.length - 1) !== "--")
      throw usage("run", "put -- between the options and the command");
    run = async () => (await load())(argumentsIn(command));
  });

  try {
    program.parse(argv, { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    // After a misspelled option, commander takes the `-h` of `-- df -h` for its own. That must not look like a run.
    if (error.exitCode === EXIT.ok.code) return argv.includes("--") ? EXIT.usage.code : EXIT.ok.code;
    if (error.code === "commander.help") return EXIT.usage.code;
    // Commander quotes the whole of `--password=secret` and `-psecret`.
    const problem = error.message.replace(/(?<=')(--[\w-]+(?==)|-[a-z]).*'/is, "$1'");
    throw new CommandLineError(EXIT.usage, problem.replace(/^error: /, "").replace("\n", " "));
  }
  return run();
}

function version(): string {
  // This code is published in dist/bin/.
  const file = new URL("../../package.json", import.meta.url);
  return (JSON.parse(readFileSync(file, "utf8")) as { version: string }).version;
}
