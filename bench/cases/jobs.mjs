/** Compares a no-op job under a plain lock with the same job under `runOnce`. */
import { Redis } from "ioredis";
import { createLocker } from "../../dist/lib/index.js";
import { redis } from "../../dist/lib/backends/redis.js";
import { createJobs } from "../../dist/lib/jobs/index.js";
import { compare, measure } from "../measure.mjs";

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function jobs({ quick, startRedises, after }) {
  const clients = (await startRedises(3)).map(({ port }) => new Redis({ host: "127.0.0.1", port }));
  for (const client of clients) after(() => client.disconnect());
  const locker = createLocker({ backends: clients.map((client) => redis(client)), waitMs: 10_000 });
  after(() => locker.close());
  await locker.admin.bootstrap();
  // Whole seconds, in the past.
  let due = Math.floor(Date.now() / 1_000) - 86_400;
  const scheduledAt = () => new Date(due * 1_000);
  const job = () => undefined;
  const cycles = {
    "`withLock`": () => locker.withLock("nightly", job),
    "`runOnce`, run is due"() {
      due++;
      return createJobs(locker).runOnce("nightly", { scheduledAt: scheduledAt() }, job);
    },
    "`runOnce`, already ran": () =>
      createJobs(locker).runOnce("nightly", { scheduledAt: scheduledAt() }, job),
  };
  const turns = Object.fromEntries(
    Object.entries(cycles).map(([name, cycle]) => [name, () => measure(cycle, { ms: quick ? 50 : 500 })]),
  );
  const seen = await compare(turns, { rounds: quick ? 1 : 5 });
  const names = Object.keys(turns);
  const rows = names.map((name) => [name, seen.of(name, "p50"), seen.ratio(name, names[0], "p50")]);
  return { columns: ["", "median, µs", "ratio to a plain lock"], rows };
}
