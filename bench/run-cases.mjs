/** Runs the benchmarks that start their own servers. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { cpus, loadavg } from "node:os";
import { fileURLToPath } from "node:url";
import { table } from "../dist/cli/output/table.js";
import { CASES } from "./catalog.mjs";
import { rounded } from "./measure.mjs";
import { STOP_SIGNALS } from "./stop-with-npm.mjs";
import { createTools } from "./tools.mjs";

/** More than twice what the slowest case takes on an idle machine. */
const MAX_CASE_MS = 720_000;
const MAIN = fileURLToPath(new URL("run.mjs", import.meta.url));
const RESULTS = fileURLToPath(new URL("results.json", import.meta.url));

export async function runComparison({ quick }) {
  exitOnSignals();
  console.error("Comparing lock libraries on three temporary Redis servers, which takes about a minute.");
  console.error("To measure your own servers instead, see npm run bench -- --help");
  const { comparison } = await import("./cases/latency.mjs");
  await measure(comparison, { quick });
  console.log("\nThe figures are per lock, on a free key. A ratio above 1 means that quorum-lock is slower.");
}

export async function runCases({ names, quick, save }) {
  exitOnSignals();
  if (names.length > 1) return runSeparately(names, [quick && "--quick", save && "--save"].filter(Boolean));

  const [name] = names;
  const cases = await import(`./cases/${CASES[name].file}.mjs`);
  const result = await measure(cases[name], { quick });
  if (save) await saveResult(name, result);
}

/** Servers and workers end with this process. Unlike death by a signal, an exit also runs the "exit" listeners. */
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
  console.error(`\nThese cases failed, and keep their previous results: ${failed.join(", ")}`);
  process.exitCode = 1;
}

/** Prints the table of a case, and resolves to its entry for results.json. */
async function measure(runCase, options) {
  const tools = await createTools(options);
  const [load = 0] = loadavg();
  const startedAt = performance.now();
  const { columns, rows: exact } = await runCase(tools).finally(tools.close);
  tools.progress(`finished after ${Math.round((performance.now() - startedAt) / 1_000)} s\n`);

  const rows = exact.map((row) => row.map((cell) => (typeof cell === "number" ? rounded(cell) : cell)));
  console.log(table([columns, ...rows.map((row) => row.map((cell) => String(cell ?? "–")))]));

  const day = new Date().toISOString().slice(0, 10);
  const machine = `${cpus()[0]?.model.trim()} (${cpus().length} logical CPUs, load ${load.toFixed(1)})`;
  const software = [`Node ${process.versions.node}`, ...tools.versions].join(", ");
  return { measured: `${day} on ${machine} with ${software}`, columns, rows };
}

async function saveResult(name, result) {
  const { format } = await import("oxfmt");
  const results = { ...JSON.parse(readFileSync(RESULTS, "utf8")), [name]: result };
  const { code } = await format(RESULTS, JSON.stringify(results), { printWidth: 110 });
  writeFileSync(RESULTS, code);
}
