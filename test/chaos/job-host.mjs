// A host with scheduled jobs, for scheduled-jobs.test.ts: node job-host.mjs '{"log", "label", "aheadMs",
// "urls", "jobs"}'
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const { log, label, aheadMs, urls, jobs } = JSON.parse(process.argv[2]);
// Must come before the import, because the library captures the clock when it loads.
const { now } = Date;
Date.now = () => now() + aheadMs;
const { createLocker } = await import("quorum-lock");
const { createJobs } = await import("quorum-lock/jobs");
const { redis } = await import("quorum-lock/redis");
const { Redis } = await import("ioredis");

const record = (entry) => {
  const atMs = performance.timeOrigin + performance.now();
  appendFileSync(log, `${JSON.stringify({ host: label, atMs, ...entry })}\n`);
};
const backends = urls.map((url) => {
  const client = new Redis(url, { maxRetriesPerRequest: 1 });
  client.on("error", () => {});
  return redis(client, { name: url });
});
const locker = createLocker({ backends, label, ttlMs: 3_000, maxValidityMs: 6_000 });
locker.on("warning", ({ message: text }) => record({ warning: text }));
for (const [name, { jobMs, fails, ...options }] of Object.entries(jobs)) {
  await createJobs(locker).schedule(name, options, async ({ scheduledAt, lease }) => {
    const run = { job: name, scheduledMs: scheduledAt.getTime(), token: String(lease.token) };
    record({ ...run, does: "start" });
    await sleep(jobMs);
    record({ ...run, does: "end" });
    if (fails) throw new Error("always");
  });
}
process.once("SIGTERM", async () => {
  await locker.close({ drainMs: 10_000 });
  process.exit(0);
});
