/** What a deployment does to a run: a drain hands it over, and new options don't revive it. */
import { describe, expect, test } from "vitest";
import { OutcomeUnknownError, ShutdownError } from "../../../../../src/index.js";
import { jobContextOf } from "../../../../../src/jobs/create-jobs.js";
import { createJobs, type ScheduledRun } from "../../../../../src/jobs/index.js";
import { createMetricsExporter } from "../../../../../src/integrations/prometheus.js";
import { jobRow } from "../../../../../src/operator/diagnosis/job-summary.js";
import { HOUR } from "../../world.js";
import {
  createWorld,
  CRON,
  DAY,
  DUE,
  MINUTE,
  once,
  triggered,
  WAYS,
  type Job,
  type Way,
  type World,
} from "../ways.js";

const DRAIN = { drainMs: 20_000 };
const STEP_MS = 700;
const RETRIES = { retries: 1, retryDelayMs: 10 * MINUTE };
const schedule = WAYS["schedule"] as Way;
/** Calls of `runOnce` only take over if they are still waiting. */
const WAITING_WAYS: Record<string, Way> = {
  schedule,
  "runOnce with scheduledAt": once({ scheduledAt: DUE, waitMs: 10 * MINUTE }),
  "runOnce with everyMs": once({ everyMs: DAY, waitMs: 10 * MINUTE }),
  "runOnce with cron": once({ cron: CRON, waitMs: 10 * MINUTE }),
};

type Host = ReturnType<World["host"]>;

/** A job that works in steps until its signal aborts, or `forMs` have passed. */
function stepsOf({ time }: World, forMs = Infinity) {
  const attempts: { run: ScheduledRun; startMs: number; endMs?: number; hadLease?: boolean }[] = [];
  const job: Job = async (run) => {
    const attempt: (typeof attempts)[number] = { run, startMs: time.trueMs() };
    attempts.push(attempt);
    while (!run.signal.aborted && time.trueMs() - attempt.startMs < forMs) await time.sleep(STEP_MS);
    Object.assign(attempt, { endMs: time.trueMs(), hadLease: run.lease.remainingMs > 0 });
  };
  return { attempts, job };
}

/** Starts a host, and returns ten seconds after the run was due. */
async function running(world: World, way: Way, options: Parameters<Way>[2], job: Job): Promise<Host> {
  const host = world.host();
  await way(world, host.locker, options, job);
  await world.time.advance(Math.max(0, MINUTE - world.time.trueMs()) + 10_000);
  return host;
}

async function shutDown({ wait }: World, { locker, system }: Host) {
  const report = await wait(locker.close(DRAIN));
  system.crash();
  return report;
}

describe.each(Object.entries(WAITING_WAYS))("a drain during a run of %s", (_, way) => {
  test("can be followed in the default log", async () => {
    const world = await createWorld();
    const lines: string[] = [];
    const log = (fields: object, text: string): void => {
      if ("token" in fields && "label" in fields) lines.push(`${String(fields.label)}: ${text}`);
    };
    const logger = { debug: () => undefined, info: log, warn: log, error: log };
    const logged = { ...world, host: () => world.host(0, { logger }) };
    const { job } = stepsOf(world, 2 * MINUTE);

    const old = await running(logged, way, RETRIES, job);
    await running(logged, way, RETRIES, job);
    await shutDown(world, old);
    await world.time.advance(5 * MINUTE);

    expect(lines.map((line) => line.replace(/\S+Z/, "TIME"))).toEqual([
      'web-2: job "job" started its run scheduled for TIME',
      'web-2: job "job" handed over its run scheduled for TIME, because this host is shutting down',
      'web-3: job "job" started its run scheduled for TIME (attempt 2), which web-2 handed over',
      'web-3: job "job" succeeded in its run scheduled for TIME (attempt 2)',
    ]);
  });

  test("lets the job finish its step under the lease, and another host resumes at once, as often as it takes", async () => {
    const world = await createWorld();
    const { attempts, job } = stepsOf(world);
    let old = await running(world, way, RETRIES, job);

    for (const handovers of [1, 2, 3]) {
      const next = await running(world, way, RETRIES, job);
      await world.time.advance(2 * MINUTE);
      expect(await shutDown(world, old)).toEqual({ unreleased: [] });
      await world.time.advance(2_000);

      const [stopped, resumed] = attempts.slice(-2);
      expect(attempts).toHaveLength(handovers + 1);
      expect(stopped?.hadLease).toBe(true);
      expect(stopped?.run.signal.reason).toMatchObject({
        code: "SHUTDOWN",
        message: expect.stringContaining("shutdown"),
      });
      expect((resumed?.startMs ?? Infinity) - (stopped?.endMs ?? 0)).toBeLessThan(2_000);
      expect(resumed?.run.scheduledAt).toEqual(stopped?.run.scheduledAt);
      expect([...old.warnings, ...next.warnings].filter((code) => code.startsWith("JOB_"))).toEqual([]);
      expect(await world.wait(world.jobs.get("job"))).toMatchObject({
        state: "running",
        problems: [],
        lastFailure: undefined,
      });
      old = next;
    }
  });

  test("uses up no retry, even if the job stops by throwing", async () => {
    const world = await createWorld();
    const { job } = stepsOf(world);
    const options = { retries: 2, retryDelayMs: 1_000 };
    const first = await running(world, way, options, async (run) => {
      await job(run);
      throw new Error("stopped");
    });
    await shutDown(world, first);

    const failures: number[] = [];
    const { messages } = await running(world, way, options, ({ attempt }) => {
      failures.push(attempt);
      throw new Error("503");
    });
    await world.time.advance(MINUTE);
    expect(failures).toEqual([2, 3, 4]);
    expect(messages.join()).toContain("attempt 3 of 4");
  });

  test("doesn't stop a run without retries", async () => {
    const world = await createWorld();
    const { job } = stepsOf(world, 28_000);
    await shutDown(world, await running(world, way, {}, job));
    expect(await world.wait(world.jobs.get("job"))).toMatchObject({ state: "succeeded" });
  });

  test.each<[string, (world: World) => Job]>([
    ["finishes in its first half", (world) => stepsOf(world, 18_000).job],
    [
      "finishes in its second half without ever reading its signal",
      (world) => () => world.time.sleep(28_000),
    ],
  ])("doesn't repeat a job that %s", async (_name, jobOf) => {
    const world = await createWorld();
    await shutDown(world, await running(world, way, RETRIES, jobOf(world)));
    expect(await world.wait(world.jobs.get("job"))).toMatchObject({ state: "succeeded" });
  });
});

describe("a drain", () => {
  test("hands over the last attempt too", async () => {
    const world = await createWorld();
    const { attempts, job } = stepsOf(world);
    const options = { retries: 1, retryDelayMs: 1_000 };
    const first = await running(world, schedule, options, (run) =>
      run.attempt === 1 ? Promise.reject(new Error("503")) : job(run),
    );
    await running(world, schedule, options, job);
    await world.time.advance(2 * MINUTE);
    await shutDown(world, first);
    await world.time.advance(2_000);
    expect(attempts.map(({ run }) => run.attempt)).toEqual([2, 3]);
  });

  test("doesn't stop a run that was started by trigger, which nobody would resume", async () => {
    const world = await createWorld();
    const { attempts, job } = stepsOf(world, 19_000);
    const host = world.host();
    await triggered(world, host.locker, RETRIES, job);
    while (attempts.length === 0) await world.time.advance(500);
    await shutDown(world, host);
    expect(await world.wait(world.jobs.get("job"))).toMatchObject({ state: "succeeded" });
  });

  test("doesn't stop a run whose successor is due before the drain ends", async () => {
    const world = await createWorld();
    const { job } = stepsOf(world, 63_000);
    const host = world.host();
    await createJobs(host.locker).schedule("job", { cron: "1,2 8 * * *", ...RETRIES }, job);
    await world.time.advance(MINUTE + 47_000);
    await shutDown(world, host);
    expect(await world.wait(world.jobs.get("job"))).toMatchObject({ state: "succeeded" });
  });

  test("makes runOnce reject with SHUTDOWN", async () => {
    const world = await createWorld();
    const host = world.host();
    const call = createJobs(host.locker).runOnce("job", { everyMs: DAY, ...RETRIES }, stepsOf(world).job);
    const outcome = call.catch((error: unknown) => error);
    await world.time.advance(5_000);
    await shutDown(world, host);
    expect(await outcome).toBeInstanceOf(ShutdownError);
  });

  test("keeps the error of a guarded transaction that it has stopped, if that may have committed", async () => {
    const world = await createWorld();
    const host = world.host();
    const call = createJobs(host.locker).runOnce("job", { everyMs: DAY, ...RETRIES }, async (run) => {
      await stepsOf(world).job(run);
      throw new OutcomeUnknownError("job", "a procedure may have committed", run.signal.reason);
    });
    const outcome = call.catch((error: unknown) => error);
    await world.time.advance(5_000);
    await shutDown(world, host);
    expect(await outcome).toMatchObject({ code: "SHUTDOWN", cause: { code: "OUTCOME_UNKNOWN" } });
  });
});

describe("a run that was handed over", () => {
  async function handedOver() {
    const world = await createWorld();
    const { attempts, job } = stepsOf(world);
    await shutDown(world, await running(world, schedule, RETRIES, job));
    const row = async () => jobRow((await world.wait(world.jobs.get("job"))) as Parameters<typeof jobRow>[0]);
    return { world, attempts, job, row };
  }

  test("needs attention only if no host takes it, which a host without retries doesn't", async () => {
    const { world, attempts, job, row } = await handedOver();
    const { locker } = await running(world, schedule, {}, job);
    const metrics = createMetricsExporter(locker);
    expect(await row()).toMatchObject({ status: { text: "handed over" }, problems: [] });
    expect(metrics.text()).not.toContain("dlock_job_last_failure_timestamp_seconds{");

    await world.time.advance(2 * MINUTE);
    expect(await row()).toMatchObject({
      status: { text: "not resumed" },
      problems: [expect.stringContaining("no host has resumed it")],
    });
    expect(metrics.text()).toContain("dlock_job_last_failure_timestamp_seconds{");
    expect(attempts).toHaveLength(1);
  });

  test("is resumed at once by a host with another schedule", async () => {
    const { world, attempts, job } = await handedOver();
    await createJobs(world.host().locker).schedule("job", { cron: "30 7 * * *", ...RETRIES }, job);
    await world.time.advance(2_000);
    expect(attempts.map(({ run }) => run.scheduledAt)).toEqual([DUE, DUE]);
  });
});

describe("a run whose host has died", () => {
  const hang: Job = () => new Promise(() => undefined);
  const scheduleWith =
    (cron: string): Way =>
    (_, locker, options, job) =>
      createJobs(locker).schedule("job", { cron, ...options }, job);

  /** The attempts that a later version makes of the run. */
  async function attemptsAfter(before: { way: Way; retries: number }, downMs: number, way: Way) {
    const world = await createWorld(1);
    (await running(world, before.way, { retries: before.retries }, hang)).system.crash();
    await world.time.advance(downMs);

    const attempts: number[] = [];
    await running(world, way, { retries: 5, retryDelayMs: 1_000 }, ({ attempt }) => {
      attempts.push(attempt);
      throw new Error("503");
    });
    await world.time.advance(MINUTE);
    return attempts;
  }

  describe.each(Object.entries(WAYS))("with %s", (_, way) => {
    test.each([
      [0, []],
      [2, [2, 3]],
    ])("keeps the %i retries with which it began", async (retries, expected) => {
      expect(await attemptsAfter({ way, retries }, MINUTE, way)).toEqual(expected);
    });
  });

  test.each<[string, Way, Way]>([
    ["a rarer schedule", scheduleWith("1 * * * *"), schedule],
    ["a schedule with other times", scheduleWith("1 * * * *"), scheduleWith("0 0 1 1 *")],
    ["a rarer cron of runOnce", once({ cron: "1 * * * *" }), once({ cron: CRON })],
    ["a longer everyMs", once({ everyMs: HOUR }), once({ everyMs: DAY })],
  ])("isn't revived by %s after its retries have ended", async (_, way, later) => {
    expect(await attemptsAfter({ way, retries: 2 }, 70 * MINUTE, later)).toEqual([]);
  });

  test("is shown as running again once another host has taken over", async () => {
    const world = await createWorld();
    (await running(world, schedule, RETRIES, hang)).system.crash();
    const { label, messages } = await running(world, schedule, RETRIES, hang);
    await world.time.advance(MINUTE);

    expect(jobRow((await world.wait(world.jobs.get("job"))) as Parameters<typeof jobRow>[0])).toMatchObject({
      status: { text: "running after an interruption" },
      problems: [expect.stringContaining(`attempt 2 is running on ${label}`)],
    });
    // The record looks the same after a deployment that has cut the run off.
    expect(messages.join()).toContain("stopped or lost the lock");
    expect(messages.join()).not.toContain("died");
  });
});

describe.each([
  ["loses its lock", {}, 15_000],
  ["times out", { timeoutMs: 15_000 }, 0],
])("a job that %s and then returns", (_, options, outageMs) => {
  test.each([
    [0, "before you repeat it"],
    [1, "another attempt may be under way"],
  ])("with %i retries is reported with: %s", async (retries, advice) => {
    const { host, time } = await createWorld();
    const { locker, outage } = host();
    const errors: unknown[] = [];
    const job: Job = () => (outage(outageMs), time.sleep(20_000));
    // Only the first attempt gets to run, so the call rejects with its error.
    const signal = new AbortController();
    createJobs(locker).on("jobFailed", () => signal.abort());
    createJobs(locker)
      .runOnce("job", { everyMs: DAY, retries, signal: signal.signal, ...options }, job)
      .catch((error: unknown) => errors.push(error));
    await time.advance(MINUTE);
    expect(errors).toMatchObject([{ message: expect.stringContaining(advice) }]);
  });
});

describe("a handover", () => {
  test("that an operator has completed isn't reported as dropped", async () => {
    const world = await createWorld();
    const options = { cron: "1,6 8 * * *", ...RETRIES };
    const old = world.host();
    await createJobs(old.locker).schedule("job", options, stepsOf(world).job);
    await world.time.advance(MINUTE + 10_000);
    await shutDown(world, old);

    const { locker, warnings } = world.host();
    // Without retries, this host doesn't resume the run by itself.
    await world.wait(
      (await createJobs(locker).schedule("job", { cron: options.cron }, () => undefined)).trigger(DUE),
    );
    await world.time.advance(6 * MINUTE);
    expect(warnings).not.toContain("JOB_INTERRUPTED");
  });

  test.each(Object.entries(WAITING_WAYS))("of the last attempt finds %s still waiting", async (_, way) => {
    const world = await createWorld();
    const { attempts, job } = stepsOf(world);
    const options = { retries: 1, retryDelayMs: 1_000 };
    const failsFirst: Job = (run) =>
      run.attempt === 1
        ? world.time.sleep(2 * MINUTE).then(() => Promise.reject(new Error("503")))
        : job(run);
    const hosts = [
      await running(world, way, options, failsFirst),
      await running(world, way, options, failsFirst),
    ];
    while (attempts.length === 0) await world.time.advance(100);
    await world.time.advance(2_000);

    const holder = hosts.find(({ locker }) => locker.status().leases > 0) as Host;
    await shutDown(world, holder);
    await world.time.advance(2_000);
    expect(attempts.map(({ run }) => run.attempt)).toEqual([2, 3]);
  });

  test("that the next run overtakes is reported, and recorded as the last failure", async () => {
    const world = await createWorld();
    const options = { cron: "1,2 8 * * *", ...RETRIES };
    const old = world.host();
    await createJobs(old.locker).schedule("job", options, stepsOf(world).job);
    await world.time.advance(MINUTE + 30_000);
    await shutDown(world, old);
    await world.time.advance(30_000);

    const { locker, messages } = world.host();
    await createJobs(locker).schedule("job", options, () => undefined);
    await world.time.advance(10_000);
    expect(messages.join()).toContain("no host resumed it");
    expect(await world.wait(world.jobs.get("job"))).toMatchObject({
      state: "succeeded",
      lastFailure: { outcome: "handed-over", scheduledAt: DUE },
    });
  });

  test("is noticed by a host that brought another schedule before the run began", async () => {
    const world = await createWorld();
    const { attempts, job } = stepsOf(world);
    const old = world.host();
    await schedule(world, old.locker, RETRIES, job);
    await world.time.advance(40_000);
    await createJobs(world.host().locker).schedule("job", { cron: "0 3 * * *", ...RETRIES }, job);
    await world.time.advance(30_000);
    await shutDown(world, old);
    await world.time.advance(30_000);
    expect(attempts).toHaveLength(2);
  });

  test("isn't taken by a host that is itself handing over, as in NestJS", async () => {
    const world = await createWorld();
    const { attempts, job } = stepsOf(world);
    const way = WAITING_WAYS["runOnce with everyMs"] as Way;
    const hosts = [await running(world, way, RETRIES, job), await running(world, way, RETRIES, job)];
    for (const { locker } of hosts) void jobContextOf(locker).locks.handover.startDrain(20_000);
    await world.time.advance(20_000);
    expect(attempts).toHaveLength(1);
  });

  test("that can't be recorded causes a warning", async () => {
    const world = await createWorld();
    const { job } = stepsOf(world);
    const host = await running(world, schedule, RETRIES, async (run) => {
      await job(run);
      host.outage(MINUTE);
    });
    await shutDown(world, host);
    expect(host.messages.join()).toContain("its handover was not recorded");
  });
});

test.each<[string, Way]>([
  [
    "a schedule that doesn't include its time",
    (_, locker, options, job) => createJobs(locker).schedule("job", { cron: "0 0 10 * *", ...options }, job),
  ],
  ["everyMs", once({ everyMs: 30 * DAY })],
])("a run of runOnce with only a scheduledAt isn't revived by %s", async (_, later) => {
  const world = await createWorld(1);
  const hang = (): Promise<never> => new Promise(() => undefined);
  (await running(world, once({ scheduledAt: DUE }), RETRIES, hang)).system.crash();
  await world.time.advance(2 * HOUR);
  const { attempts, job } = stepsOf(world, 1_000);
  await running(world, later, RETRIES, job);
  expect(attempts).toEqual([]);
});
