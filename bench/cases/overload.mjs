/** A burst on each store, with default settings: 1,000 acquires at once, and then 1,000 jobs. */
import { createJobs } from "../../dist/lib/jobs/index.js";
import { openLocker, STORES } from "./stores.mjs";

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function overload(tools) {
  const count = tools.quick ? 20 : 1_000;

  /** How many of the calls resolve to true, and how many seconds they take together. */
  async function burst(call) {
    const startedAt = performance.now();
    const results = await Promise.allSettled(Array.from({ length: count }, (_, i) => call(i)));
    return [results.filter(({ value }) => value === true).length, (performance.now() - startedAt) / 1_000];
  }

  async function measureStore({ start }) {
    const locker = await openLocker(new URL((await start(tools)).url), tools.after);
    const leases = [];
    const locks = await burst(async (i) => leases.push(await locker.acquire(`key-${i}`)) > 0);
    await Promise.all(leases.map((lease) => lease.release()));

    const options = { scheduledAt: new Date(Math.floor(Date.now() / 1_000) * 1_000) };
    const jobs = await burst(
      async (i) => (await createJobs(locker).runOnce(`job-${i}`, options, () => undefined)).ran,
    );
    return [...locks, ...jobs];
  }

  const rows = [];
  for (const [name, store] of Object.entries(STORES)) {
    rows.push([name, ...(await tools.scope(() => measureStore(store)))]);
    tools.progress(name);
  }
  const total = count.toLocaleString("en-US");
  return {
    columns: [
      "store",
      `locks granted, of ${total}`,
      "seconds for the locks",
      `jobs run, of ${total}`,
      "seconds for the jobs",
    ],
    rows,
  };
}
