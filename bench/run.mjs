/**
 * `npm run bench` measures every case, and `npm run bench -- latency stores` only the named ones. Results are saved
 * in results.json, from which `npm run docs` generates the tables. `--quick` checks that a case runs, without
 * saving it.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { cpus, loadavg } from "node:os";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { format } from "oxfmt";
import { clusters } from "./cases/clusters.mjs";
import { faults } from "./cases/faults.mjs";
import {
  fleetCleanup,
  fleetContention,
  fleetLeaders,
  fleetOverload,
  fleetTick,
  fleetTurns,
} from "./cases/fleet.mjs";
import { guards } from "./cases/guards.mjs";
import { jobs } from "./cases/jobs.mjs";
import { latency, startup } from "./cases/latency.mjs";
import { leases } from "./cases/leases.mjs";
import { manyJobs } from "./cases/many-jobs.mjs";
import { mixedOperations, mixedQuorum } from "./cases/mixed.mjs";
import { operations } from "./cases/operations.mjs";
import { overload } from "./cases/overload.mjs";
import { protocol } from "./cases/protocol.mjs";
import { storage } from "./cases/storage.mjs";
import { stores, storesOverNetwork } from "./cases/stores.mjs";
import { traffic } from "./cases/traffic.mjs";
import { weather } from "./cases/weather.mjs";
import { createTools } from "./tools.mjs";

const CASES = {
  latency,
  startup,
  traffic,
  faults,
  stores,
  storesOverNetwork,
  mixedOperations,
  mixedQuorum,
  overload,
  weather,
  clusters,
  operations,
  leases,
  storage,
  jobs,
  manyJobs,
  fleetContention,
  fleetTurns,
  fleetLeaders,
  fleetTick,
  fleetOverload,
  fleetCleanup,
  guards,
  protocol,
};
/** More than twice what the slowest case takes on an idle machine. */
const MAX_CASE_MS = 720_000;
const SELF = fileURLToPath(import.meta.url);
const RESULTS = fileURLToPath(new URL("results.json", import.meta.url));

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { quick: { type: "boolean", default: false } },
});
const unknown = positionals.filter((name) => !Object.hasOwn(CASES, name));
if (unknown.length > 0) {
  console.error(`Unknown case: ${unknown.join(", ")}. The cases are ${Object.keys(CASES).join(", ")}`);
  process.exit(64);
}
const [only] = positionals;
if (only !== undefined && positionals.length === 1) await measure(only);
else measureAll(positionals.length > 0 ? positionals : Object.keys(CASES));
process.exit();

/** Runs each case in its own process, so that a failure or hang doesn't affect the others. */
function measureAll(names) {
  const startedAt = performance.now();
  const failed = names.filter((name, i) => {
    const seconds = Math.round((performance.now() - startedAt) / 1_000);
    console.error(`\n${name}: case ${i + 1} of ${names.length}, after ${seconds} s`);
    const args = [...process.execArgv, SELF, name, ...(values.quick ? ["--quick"] : [])];
    const { status } = spawnSync(process.execPath, args, { stdio: "inherit", timeout: MAX_CASE_MS });
    return status !== 0;
  });
  if (failed.length === 0) return;
  console.error(`\nThese cases failed, and keep their previous results: ${failed.join(", ")}`);
  process.exitCode = 1;
}

/** Measures a case, then prints and saves its table. */
async function measure(name) {
  const tools = await createTools(values);
  const [load = 0] = loadavg();
  const startedAt = performance.now();
  let table;
  try {
    table = await CASES[name](tools);
  } finally {
    await tools.close();
  }
  const rows = table.rows.map(rounded);
  console.table(rows.map((row) => Object.fromEntries(row.map((cell, i) => [table.columns[i], cell]))));
  console.error(`${name} took ${Math.round((performance.now() - startedAt) / 1_000)} s`);
  if (values.quick) return;
  const day = new Date().toISOString().slice(0, 10);
  const machine = `${cpus()[0]?.model.trim()} (${cpus().length} logical CPUs, load ${load.toFixed(1)})`;
  const software = [`Node ${process.versions.node}`, ...tools.versions].join(", ");
  const result = { measured: `${day} on ${machine} with ${software}`, columns: table.columns, rows };
  const results = { ...JSON.parse(readFileSync(RESULTS, "utf8")), [name]: result };
  const { code } = await format(RESULTS, JSON.stringify(results), { printWidth: 110 });
  writeFileSync(RESULTS, code);
}

/** Rounds to three significant digits, which is already more than a second run would reproduce. */
function rounded(row) {
  return row.map((cell) => (typeof cell === "number" ? Number(cell.toPrecision(3)) : cell));
}
