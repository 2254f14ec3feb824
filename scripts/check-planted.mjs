/** Verifies that every planted bug still applies to the source. Part of `npm run check`. */
import { fileURLToPath } from "node:url";
import { runnerImport } from "vite";

const path = fileURLToPath(new URL("../test/planted/stale-bugs.ts", import.meta.url));
const { ALL_BUGS, problemsOf } = (await runnerImport(path)).module;

const stale = ALL_BUGS.map((bug) => ({ name: bug.name, problems: problemsOf(bug) })).filter(
  ({ problems }) => problems.length > 0,
);
for (const { name, problems } of stale) console.error(`"${name}": ${problems.join("; ")}`);

console.log(`${ALL_BUGS.length - stale.length} of ${ALL_BUGS.length} planted bugs apply.`);
process.exitCode = stale.length === 0 ? 0 : 1;
