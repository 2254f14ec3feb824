/**
 * quorum-lock beside a plain lock, on servers that have become slow. Wherever the plain lock keeps working,
 * ours should too.
 */
import { CONDITIONS, STORES } from "../slowdowns/catalog.mjs";
import { measureOnSlowDisk } from "../slowdowns/on-slow-disk.mjs";

/** The others only run in the nightly test of slow commits. */
const MEASURED = ["PostgreSQL", "MySQL", "MongoDB", "etcd", "Redis"];
/** The servers mostly wait, so this many stores share the machine. */
const AT_ONCE = 2;
/** A third of the default on a durable server, so that a loss can show. */
const LEASE_MS = 10_000;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function slowdowns(tools) {
  const rowsByStore = new Map();
  const todo = (tools.quick ? MEASURED.slice(0, 1) : MEASURED).values();
  const work = async () => {
    for (const store of todo) rowsByStore.set(store, await rowsOf(store, tools));
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));

  return {
    columns: ["store", "condition", "locks/s", "plain lock, locks/s", "failed calls", "leases lost, of 3"],
    rows: MEASURED.flatMap((store) => rowsByStore.get(store) ?? []),
  };
}

async function rowsOf(store, tools) {
  const hasDisk = STORES[store].flushes !== undefined;
  const all = Object.keys(CONDITIONS).filter((name) => hasDisk || CONDITIONS[name].commitMs === undefined);
  const conditions = tools.quick ? all.slice(0, 1) : all;
  const forMs = tools.quick ? 3_000 : 24_000;

  const { outcomes, versions } = await measureOnSlowDisk({ store, conditions, forMs, leaseMs: LEASE_MS });
  for (const version of versions) tools.versions.add(version);
  tools.progress(store);
  return outcomes.map(({ ours, plain, failedCalls, lostLeases }, i) => [
    store,
    conditions[i],
    ours,
    plain,
    failedCalls,
    lostLeases,
  ]);
}
