/** Runs the benchmarks that start their own servers. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { fileURLToPath } from "node:url";
import { table } from "../dist/operator/cli/output/table.js";
import { CASES } from "./catalog.mjs";
import { cellText, rounded } from "./figures.mjs";
import { isNoisy, measureBusyPercent, NOISE_LIMITS, noiseOf } from "./noise.mjs";
import { STOP_SIGNALS } from "./stop-with-npm.mjs";
import { createTools } from "./tools.mjs";

/** More than twice what the slowest case takes on an idle machine. */
const MAX_CASE_MS = 1_500_000;
const MAIN = fileURLToPath(new URL("run.mjs", import.meta.url));
const RESULTS = fileURLToPath(new URL("results.json", import.meta.url));

export async function runComparison({ quick }) {
  exitOnSignals();
  console.error("Comparing lock libraries on temporary servers, which takes about five minutes.");
  console.error("To measure your own servers instead, see npm run bench -- --help");
  const { COMPARISON } = await import("./comparison.mjs");
  const tools = await createTools({ quick });
  for (const [title, part] of Object.entries(COMPARISON)) {
    console.log(`\n${title}`);
    await measure(part, tools);
  }
  console.log(
    "\nParentheses show the spread between rounds. If ours ÷ theirs is above 1, quorum-lock is slower.",
  );
}

export async function runCases({ names, quick, save }) {
  exitOnSignals();
  if (names.length > 1) return runSeparately(names, [quick && "--quick", save && "--save"].filter(Boolean));

  const [name] = names;
  const cases = await import(`./cases/${CASES[name].file}.mjs`);
  const { result, isTooNoisy } = await measure(cases[name], await createTools({ quick }));
  if (!save) return;

  if (isTooNoisy) {
    console.error("The results weren't saved. Run the case again on a quiet machine.");
    process.exitCode = 1;
  } else await saveResult(name, result);
}

/**
 * Servers and workers end with this process. Unlike death by a signal, an exit also runs the "exit"
 * listeners.
 */
function exitOnSignals() {
  for (const name of STOP_SIGNALS) process.on(name, () => process.exit(130));
}

/** Runs each case in its own process, so that a failure or hang doesn't affect the others. */
async function runSeparately(names, flags) {
  let child;
  process.once("exit", () => child.kill());

  const failed = [];
  for (const [i, name] of names.entries()) {
    console.error(`\n${name}: case ${i + 1} of ${names.length}`);
    const args = [...process.execArgv, MAIN, name, ...flags];
    child = spawn(process.execPath, args, { stdio: "inherit", timeout: MAX_CASE_MS });
    const [status] = await once(child, "exit");
    if (status !== 0) failed.push(name);
  }
  if (failed.length === 0) return;
  console.error(
    `\nThese cases failed or were too noisy, and keep their previous results: ${failed.join(", ")}`,
  );
  process.exitCode = 1;
}

/** Prints the table of a case. `result` is its entry for results.json. */
async function measure(runCase, tools) {
  const busyBefore = await measureBusyPercent();
  if (busyBefore > NOISE_LIMITS.busyPercent)
    tools.progress("the machine is busy, so this run will be too noisy");
  const startedAt = performance.now();
  const { columns, rows: exact } = await runCase(tools).finally(tools.close);
  tools.progress(`finished after ${Math.round((performance.now() - startedAt) / 1_000)} s\n`);
  const busyPercent = Math.max(busyBefore, await measureBusyPercent());

  const rows = exact.map((row) => row.map((cell) => (typeof cell === "number" ? rounded(cell) : cell)));
  const lines = rows.map((row) => [...row.map(cellText), row.some(isNoisy) ? "noisy" : ""]);
  console.log(table([[...columns, ""], ...lines]));
  const noise = noiseOf(rows, busyPercent);
  const isTooNoisy = noise.length > 0;
  if (isTooNoisy) console.log(`\nThis run is too noisy to rely on: ${noise.join(", and ")}.`);
  if (tools.quick)
    console.log("\nThese figures mean little, because --quick only checks that the case runs.");

  const day = new Date().toISOString().slice(0, 10);
  const machine = `${cpus()[0]?.model.trim()} (${cpus().length} logical CPUs, otherwise ${Math.round(busyPercent)}% busy)`;
  const software = [`Node ${process.versions.node}`, ...tools.versions].join(", ");
  return { result: { measured: `${day} on ${machine} with ${software}`, columns, rows }, isTooNoisy };
}

async function saveResult(name, result) {
  const { format } = await import("oxfmt");
  const results = { ...JSON.parse(readFileSync(RESULTS, "utf8")), [name]: result };
  const { code } = await format(RESULTS, JSON.stringify(results), { printWidth: 110 });
  writeFileSync(RESULTS, code);
}
