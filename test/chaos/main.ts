/** `npm run chaos`. It exits with 1 after a violation, and with 2 if it can't run. */
import { writeFileSync } from "node:fs";
import { HELP, parseOptions, type ChaosOptions } from "./options.js";
import { runRounds } from "./run-rounds.js";
import { writeReport } from "./report/write-report.js";

const stopped = new AbortController();
for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => stopped.abort());

try {
  const options = parseOptions(process.argv.slice(2));
  if (options === "help") process.stdout.write(HELP);
  else if (options === "report") process.exitCode = (await writeReport(stopped.signal)) ? 0 : 1;
  else process.exitCode = await run(options);
} catch (error) {
  console.error(error instanceof Error && process.env["DEBUG"] === undefined ? error.message : error);
  process.exitCode = 2;
}
// Node 20 may loop forever in its own cleanup, after a proxy's connection was cut and reset while one side
// had ended it.
process.exit();

async function run(options: ChaosOptions): Promise<number> {
  const verdict = await runRounds(options, stopped.signal);
  if (options.json !== undefined) writeFileSync(options.json, `${JSON.stringify(verdict, undefined, 2)}\n`);
  return verdict.violations.length === 0 ? 0 : 1;
}
