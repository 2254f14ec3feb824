/**
 * A fleet that asks one server for four times as many locks as it can grant. A hundred real hosts don't fit
 * on one machine, so this runs the simulation's overload world: real lockers and links, in virtual time.
 */
import { compile } from "../../scripts/compile.mjs";

/** The server's time for one operation. */
const WORK_MS = 20;
const OVERLOAD = 4;
const FLEETS = [10, 100];
const SEEDS = [1, 2, 3];
/** `operations` is what one lock takes, with its release. */
const STORES = {
  Redis: { store: "redis", operations: 2 },
  PostgreSQL: { store: "postgres", operations: 2 },
  MySQL: { store: "mysql", operations: 3 },
};
const PLAN = {
  servers: [{ workMs: WORK_MS }],
  waitMs: 10_000,
  holderTtlMs: 10_000,
  adaptMs: 30_000,
  slowMs: 30_000,
};

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function overload(tools) {
  const { runOverloadWorld } = await import(new URL("overload-world.js", compile("test/simulation")).href);
  const rows = [];
  for (const [name, { store, operations }] of Object.entries(STORES)) {
    const capacity = 1_000 / WORK_MS / operations;
    const callsPerSecond = OVERLOAD * capacity;
    for (const hosts of tools.quick ? FLEETS.slice(0, 1) : FLEETS) {
      const outcomes = [];
      for (const seed of tools.quick ? SEEDS.slice(0, 1) : SEEDS)
        outcomes.push(await runOverloadWorld({ ...PLAN, store, hosts, callsPerSecond, seed }));
      rows.push([
        name,
        hosts,
        rangeOf(outcomes.map(({ slowRate }) => (100 * slowRate) / capacity)),
        rangeOf(outcomes.map(({ lostLeases }) => lostLeases)),
        rangeOf(outcomes.map(({ recoveredRate }) => (100 * recoveredRate) / callsPerSecond)),
      ]);
    }
    tools.progress(name);
  }
  const figures = ["locks, % of capacity", "leases lost, of 3", "afterwards, % of calls served"];
  return { columns: ["store", "hosts", ...figures], rows };
}

function rangeOf(values) {
  const [low, high] = [Math.min(...values), Math.max(...values)].map(Math.round);
  return low === high ? `${low}` : `${low}–${high}`;
}
