// Starts `quorum-lock dashboard`, and hosts whose jobs it can show.
import { onTestFinished } from "vitest";
import { openLocker } from "../../src/config/index.js";
import type { Locker } from "../../src/index.js";
import { createJobs } from "../../src/jobs/index.js";
import { waitUntil } from "../tools/servers/wait-until.js";
import type { RunningCli } from "./running-cli.js";

/** A schedule that never falls due during a test. */
export const NEVER = { cron: "0 0 29 2 *" };

export interface RunningDashboard extends RunningCli {
  /** With the token. */
  readonly url: URL;
}

export async function startDashboard(
  cli: (args: readonly string[]) => RunningCli,
  args: readonly string[],
): Promise<RunningDashboard> {
  const running = cli(["dashboard", "--port", "0", ...args]);
  await waitUntil({ what: "the URL", timeoutMs: 30_000, detail: running.stderr }, async () =>
    running.stdout().endsWith("\n"),
  );
  return { ...running, url: new URL(running.stdout()) };
}

/** It is closed after the test. */
export async function startHost(backends: readonly string[], label: string): Promise<Locker> {
  const host = await openLocker({ backends, label, maxBlockMs: 0 });
  onTestFinished(async () => void (await host.close()));
  return host;
}

/** Schedules a job every second until `work` has failed once, and then moves its schedule out of the way. */
export async function scheduleAndFail(
  host: Locker,
  name: string,
  work: (run: { scheduledAt: Date }) => unknown,
): Promise<void> {
  const job = await createJobs(host).schedule(name, { cron: "* * * * * *" }, (run) => {
    void job.stop();
    return work(run);
  });
  await waitUntil(
    { what: "a failure", timeoutMs: 30_000 },
    async () => (await createJobs(host).get(name))?.state === "failed",
  );
  await job.stop();
  await createJobs(host).schedule(name, NEVER, work);
  await waitUntil(
    { what: "the schedule", timeoutMs: 30_000 },
    async () => (await createJobs(host).get(name))?.cron === NEVER.cron,
  );
}
