/** `npm run bench`. See README.md, or pass `--help`. */
import { printError } from "../dist/cli/output/terminal.js";
import { readCommand, USAGE } from "./command.mjs";
import { measureDeployment } from "./load/measure-deployment.mjs";
import { runCases, runComparison } from "./run-cases.mjs";

try {
  await run(readCommand(process.argv.slice(2)));
} catch (error) {
  // Node would print the error's cause and fields too, where a driver may have put a password.
  const text = error.code === undefined ? String(error) : `${error.message} (${error.code})`;
  for (const line of text.split("\n")) printError(line);
  process.exitCode = 2;
}
// Some of the compared libraries leave timers behind.
process.stdout.write("", () => process.exit());

async function run(command) {
  switch (command.kind) {
    case "help":
      return console.log(USAGE);
    case "load":
      return measureDeployment(command);
    case "comparison":
      return runComparison(command);
    case "cases":
      return runCases(command);
  }
}
