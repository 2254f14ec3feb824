/** `npm run bench`. See README.md, or pass `--help`. */
import { stopWithNpm } from "./stop-with-npm.mjs";

// This comes before the slow imports, because it has to see npm alive.
stopWithNpm();
const { printError } = await import("../dist/operator/cli/output/terminal.js");
const { readCommand, USAGE } = await import("./command.mjs");
const { measureDeployment } = await import("./load/measure-deployment.mjs");
const { runCases, runComparison } = await import("./run-cases.mjs");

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
