/** Timeouts, history, events and `stop()`, in virtual time. */
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import { createLocker } from "../../../../../src/core/api/create-locker.js";
import { createJobs, type JobEvents, type JobReport } from "../../../../../src/jobs/index.js";
import type { ScheduledFunction } from "../../../../../src/jobs/schedule/schedule-options.js";
import { createMetricsExporter } from "../../../../../src/integrations/prometheus.js";
import { readJob, swapJob } from "../../../../../src/testing/conformance/one-record.js";
import { DEPLOYMENT } from "../../../../conformance/virtual-context.js";
import { createStage, startedClient } from "../../../core/locker/stage.js";
import { HOUR, LIMIT, text, world } from "../../world.js";

const MINUTE = 60_000;
const DAILY = { cron: "0 3 * * *" };
const HOURLY = { cron: "0 * * * *" };
const MINUTELY = { cron: "* * * * *" };
const hang = (): Promise<never> => new Promise(() => undefined);

/** A world with an operator who runs each command in a new process. */
function operatedWorld(now: string) {
  const made = world(now);
  const { time, host } = made;
  return {
    ...made,
    report: async () => (await time.until(createJobs(host().locker).get("report"), LIMIT)) as JobReport,
  };
}

describe("timeoutMs", () => {
  test("aborts the signal, and records the run as timed out", async () => {
    const { time, host, report } = operatedWorld("2027-01-20T02:59:30Z");
    const reasons: unknown[] = [];
    await host().schedule({ ...DAILY, timeoutMs: 20_000 }, async ({ signal }) => {
      await once(signal, "abort");
      reasons.push(signal.reason);
    });

    await time.advance(45_000);
    expect(reasons).toEqual([]);
    await time.advance(15_000);

    expect(reasons).toMatchObject([{ name: "TimeoutError" }]);
    expect(await report()).toMatchObject({
      state: "timed-out",
      problems: ["failed"],
      lastRun: { reason: "timed out after 20s" },
    });
  });

  test("keeps the lock of a job that ignores its signal, and reports the job as hung", async () => {
    const { time, host, report } = operatedWorld("2027-01-20T02:59:30Z");
    let starts = 0;
    for (const each of [host(), host()])
      await each.schedule({ ...MINUTELY, timeoutMs: 20_000 }, () => (starts++, hang()));

    await time.advance(15 * MINUTE);

    expect(starts).toBe(1);
    expect(await report()).toMatchObject({ state: "timed-out", problems: ["failed", "hung", "skipped"] });
  });

  test("applies to each retry, and a job that waits for its retry is not hung", async () => {
    const { time, host, report } = operatedWorld("2027-01-20T02:59:30Z");
    await host().schedule({ ...DAILY, timeoutMs: 20_000, retries: 1 }, ({ attempt, signal }) =>
      attempt === 1 ? once(signal, "abort") : time.sleep(15_000),
    );

    await time.advance(51_500);
    expect((await report()).problems).toEqual(["failed"]);
    await time.advance(MINUTE);
    expect(await report()).toMatchObject({ state: "succeeded", problems: [], runs: [{ attempt: 2 }] });
  });

  test("applies to a manual run", async () => {
    const { time, host, report } = operatedWorld("2027-01-20T12:00Z");
    const job = await host().schedule({ ...DAILY, timeoutMs: 20_000 }, ({ signal }) => once(signal, "abort"));

    await expect(time.until(job.trigger(), LIMIT)).rejects.toMatchObject({ name: "TimeoutError" });
    expect((await report()).runs).toMatchObject([{ scheduledAt: undefined, outcome: "timed-out" }]);
  });
});

describe("retries", () => {
  test.each([
    ["the same schedule", "0 3 * * *"],
    ["an earlier time", "0 2 * * *"],
    ["a later time", "30 3 * * *"],
  ])("continue after the catch-up window, on a new host with %s", async (_, cron) => {
    const { time, host } = world("2027-01-20T02:59Z");
    const attempts: string[] = [];
    const job: ScheduledFunction = ({ scheduledAt, attempt }) => (
      attempts.push(`${text(scheduledAt)} ${attempt}`),
      hang()
    );
    const old = host();
    await old.schedule({ ...DAILY, retries: 3 }, job);
    await time.advance(70 * MINUTE);

    old.process.crash();
    await host().schedule({ cron, retries: 3 }, job);
    await time.advance(2 * MINUTE);

    expect(attempts).toEqual(["01-20T03:00 1", "01-20T03:00 2"]);
  });

  test("continue after the host and all data are lost together", async () => {
    const { time, host, backends } = world("2027-01-20T02:59Z");
    const attempts: number[] = [];
    for (const each of [host(), host()]) {
      await each.schedule({ ...DAILY, retries: 1 }, async ({ attempt }) => {
        attempts.push(attempt);
        if (attempt === 2) return;
        await time.sleep(20_000);
        each.process.crash();
        for (const backend of backends) backend.restart("lost");
        await hang();
      });
    }

    await time.advance(10 * MINUTE);

    expect(attempts).toEqual([1, 2]);
  });

  test("go on when a host that was presumed dead returns after all, since it may have stopped halfway", async () => {
    const { time, host } = world("2027-01-20T02:59:30Z");
    const attempts: number[] = [];
    for (const each of [host(), host()]) {
      await each.schedule({ ...DAILY, retries: 5 }, async ({ attempt }) => {
        attempts.push(attempt);
        if (attempt === 1) each.process.suspend(40_000);
        await time.sleep(attempt === 1 ? 41_000 : MINUTE);
        if (attempt === 2) throw new Error("503");
      });
    }

    await time.advance(10 * MINUTE);

    expect(attempts).toEqual([1, 2, 3]);
  });
});

describe("the history", () => {
  test("reports a failure during the next run, and keeps it after later successes", async () => {
    const { time, host, report } = operatedWorld("2027-01-20T02:59:30Z");
    let runs = 0;
    await host().schedule(MINUTELY, async () => {
      await time.sleep(20_000);
      if (++runs === 1) throw new Error("ENOSPC");
    });

    await time.advance(100_000);
    expect(await report()).toMatchObject({ state: "running", problems: ["failed"] });

    await time.advance(15.5 * MINUTE);
    const later = await report();
    expect(later).toMatchObject({ problems: [], lastFailure: { reason: "ENOSPC" } });
    expect(later.runs).toHaveLength(10);
  });

  test.each([
    ["connect to postgres://app:hunter2@db/prod", "connect to postgres://***@db/prod"],
    ["GET /v1?token=hunter2&page=2", "GET /v1?token=***&page=2"],
    ["401 for Authorization: Bearer hunter2.a-b", "401 for Authorization: Bearer ***"],
    ['sent {"refresh_token":"hunter2"}', 'sent {"refresh_token":"***"}'],
    ["authorization: Basic aHVudGVyMg==", "authorization: Basic ***"],
  ])("stores %j without its credentials, also as a cause", async (message, stored) => {
    const { time, host, report } = operatedWorld("2027-01-20T02:59:30Z");
    await host().schedule(DAILY, () =>
      Promise.reject(new Error("fetch failed", { cause: new Error(message) })),
    );
    await time.advance(MINUTE);
    expect((await report()).lastRun?.reason).toBe(`fetch failed: ${stored}`);
  });

  test("shows a run in the future as blocking, until the job is forgotten", async () => {
    const { time, host, runs, backends, report } = operatedWorld("2027-01-20T02:59Z");
    const healthy = host();
    await healthy.schedule(HOURLY);
    await time.advance(2 * MINUTE);
    for (const store of backends.map((backend) => backend.open(DEPLOYMENT))) {
      const seen = await readJob(store, "report", { mayLockForMs: undefined });
      const future = seen.job?.value.replace('"claim":{"scheduledAt":"2027', '"claim":{"scheduledAt":"2028');
      await swapJob(store, "report", future ?? "", seen);
    }

    await time.advance(HOUR);
    expect(healthy.warnings.at(-1)).toContain("a run for 2028-01-20T03:00:00Z is recorded");
    expect((await report()).problems).toContain("blocked");

    await time.until(createJobs(host().locker).forget("report"), LIMIT);
    await time.advance(HOUR);
    expect(runs).toEqual(["01-20T03:00", "01-20T05:00"]);
    expect((await report()).problems).toEqual([]);
  });

  test("names the backend with a corrupt record, which the next run replaces", async () => {
    const { time, host, runs, backends, report } = operatedWorld("2027-01-20T02:58Z");
    const only = host();
    await only.schedule(DAILY);
    await time.advance(MINUTE);
    const store = backends[0]?.open(DEPLOYMENT) ?? expect.fail("no backend");
    await swapJob(store, "report", "[]", await readJob(store, "report", { mayLockForMs: undefined }));

    const corruption = `the record on ${backends[0]?.name} is corrupt: it is not an object`;
    expect(await report()).toMatchObject({ problems: ["corrupt"], corruption });

    await time.advance(2 * MINUTE);
    expect(runs).toEqual(["01-20T03:00"]);
    expect(only.warnings).toEqual([expect.stringContaining(corruption)]);
    expect((await report()).problems).toEqual([]);
  });
});

describe("a failed attempt", () => {
  test("emits jobFailed, and also warns", async () => {
    const { time, host } = world("2027-01-20T02:59:30Z");
    const only = host();
    const events: JobEvents["jobFailed"][] = [];
    createJobs(only.locker).on("jobFailed", (event) => events.push(event));
    const error = new Error("no disk");
    await only.schedule({ ...DAILY, retries: 1 }, () => Promise.reject(error));

    await time.advance(2 * MINUTE);

    const run = { job: "report", scheduledAt: new Date("2027-01-20T03:00Z"), error };
    expect(events).toEqual([
      { ...run, attempt: 1, willRetry: true },
      { ...run, attempt: 2, willRetry: false },
    ]);
    expect(only.warnings).toHaveLength(2);
  });

  test("is logged with its causes and without credentials, even if the causes form a cycle", async () => {
    const { time, backends } = world("2027-01-20T02:59:30Z");
    const lines: string[] = [];
    const log = (...values: unknown[]): void => void lines.push(JSON.stringify(values));
    const logger = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: log };
    const locker = createLocker({ backends, system: time.process(), logger });
    const cause = new Error("connect ECONNREFUSED redis://app:hunter2@a");
    const error = new Error("fetch failed", { cause });
    cause.cause = error;

    const running = createJobs(locker).runOnce("sync", { everyMs: HOUR }, () => Promise.reject(error));

    await expect(time.until(running, LIMIT)).rejects.toBe(error);
    expect(lines).toEqual([
      expect.stringMatching(/Caused by: Error: connect.*failed: fetch failed: connect ECONNREFUSED/),
    ]);
    expect(lines.join()).not.toContain("hunter2");
  });
});

describe("stop()", () => {
  test("resolves when the local run has ended, is recorded and has released its lock", async () => {
    const { time, host, report } = operatedWorld("2027-01-20T02:59:50Z");
    const only = host();
    const job = await only.schedule(DAILY, () => time.sleep(30_000));
    await time.advance(20_000);

    await time.until(job.stop(), LIMIT);

    expect(only.locker.status().leases).toBe(0);
    expect((await report()).state).toBe("succeeded");
  });

  test("does not wait for a run that has triggered the caller", async () => {
    const { time, host, report } = operatedWorld("2027-01-20T02:59:50Z");
    const only = host();
    const cleanup = await only.schedule({ cron: "0 0 1 1 *" }, () => job.stop(), "cleanup");
    const job = await only.schedule(DAILY, () => cleanup.trigger());

    await time.advance(MINUTE);

    expect((await report()).state).toBe("succeeded");
  });
});

describe("metrics", () => {
  test("follow what other hosts do within a minute", async () => {
    const { time, host } = operatedWorld("2027-01-20T02:59Z");
    const dying = host();
    await dying.schedule(DAILY, () => (dying.process.crash(), hang()));
    await time.advance(3 * HOUR);
    const fresh = host();
    const page = createMetricsExporter(fresh.locker);
    await fresh.schedule(DAILY);
    await time.advance(5_000);
    expect(page.text()).toMatch(/^dlock_job_last_failure_timestamp_seconds\{dlock_job="report"\} 1/m);
    expect(page.text()).toContain('dlock_job_running_since_timestamp_seconds{dlock_job="report"} 0');

    await time.until((await host().schedule(DAILY)).trigger(), LIMIT);
    await time.advance(MINUTE);

    expect(page.text()).toContain('dlock_job_last_success_timestamp_seconds{dlock_job="report"} 1');
  });
});

describe("many jobs that are due at once", () => {
  test("talk to the servers a few at a time, but all run at the same time", async () => {
    const stage = createStage({ n: 1 });
    const host = await startedClient(stage);
    const [link] = host.links;
    link?.setDelay({ toMs: [10, 10], backMs: [10, 10] });
    const acquiredBefore = link?.calls.acquire ?? 0;
    let running = 0;

    const runs = Array.from({ length: 1_500 }, (_, i) =>
      createJobs(host.locker).runOnce(
        `job-${i}`,
        { everyMs: HOUR, waitMs: 200 },
        () => (running++, stage.time.sleep(5_000)),
      ),
    );
    await stage.time.advance(5);
    expect((link?.calls.acquire ?? 0) - acquiredBefore).toBe(128);
    await stage.time.advance(4_000);

    // The last ones have waited in the queue for much longer than their waitMs.
    expect(running).toBe(1_500);
    await stage.wait(Promise.all(runs));
    expect(host.events("backendError")).toEqual([]);
  });
});
