/** A process with many scheduled jobs on PostgreSQL, for cases/many-jobs.mjs. Prints its result as JSON. */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { postgres } from "../dist/lib/backends/postgres.js";
import { createLocker } from "../dist/lib/index.js";
import { createJobs } from "../dist/lib/jobs/index.js";

const MAX_BURST_MS = 90_000;

const { url, kind, count, dueMs, idleMs } = JSON.parse(process.argv[2]);
const locker = createLocker({ backends: [postgres(new pg.Pool({ connectionString: url }))] });
const warnings = [];
locker.on("warning", ({ message: text }) => warnings.push(text));
locker.on("backendError", ({ error }) => warnings.push(error.message));

console.log(JSON.stringify(await (kind === "burst" ? burst() : idle())));
process.exit();

/** All jobs are new, and due at `dueMs`. */
async function burst() {
  const due = new Date(dueMs);
  const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
  let [started, lastStartMs] = [0, 0];
  for (let i = 0; i < count; i++) {
    await createJobs(locker).schedule(`burst-${i}`, { cron }, () => {
      started++;
      lastStartMs = Date.now() - due.getTime();
    });
  }

  const isOver = () => started === count || Date.now() - due.getTime() > MAX_BURST_MS;
  while (!isOver()) await sleep(100);
  await locker.close({ drainMs: 10_000 });
  return { started, lastStartMs, warnings };
}

/** Each job has its own cron expression and a time zone. Garbage collection isn't forced. */
async function idle() {
  for (let i = 0; i < count; i++) {
    const cron = `${i % 60} ${Math.floor(i / 60)} 29 2 *`;
    await createJobs(locker).schedule(`idle-${i}`, { cron, timeZone: "Europe/Berlin" }, () => undefined);
  }
  await sleep(idleMs);
  return { rssBytes: process.memoryUsage.rss() };
}
