/** Verifies that every planted bug still applies to the source. Part of `npm run check`. */
import { fileURLToPath } from "node:url";
import { runnerImport } from "vite";

const path = fileURLToPath(new URL("../test/mutants/stale-bugs.ts", import.meta.url));
const { ALL_PLANTED, problemsOf } = (await runnerImport(path)).module;

const stale = ALL_PLANTED.map((bug) => ({ name: bug.name, problems: problemsOf(bug) })).filter(
  ({ problems }) => problems.length > 0,
);
for (const { name, problems } of stale) console.error(`"${name}": ${problems.join("; ")}`);

console.log(`${ALL_PLANTED.length - stale.length} of ${ALL_PLANTED.length} planted bugs apply.`);
process.exitCode = stale.length === 0 ? 0 : 1;
