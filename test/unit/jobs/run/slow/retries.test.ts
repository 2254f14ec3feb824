/** What counts as a success, and when and where a run that didn't succeed is tried again. */
import { describe, expect, test } from "vitest";
import { StaleTokenError } from "../../../../../src/core/errors/errors.js";
import { memoryGuard } from "../../../../../src/guard/memory.js";
import type { JobReport } from "../../../../../src/jobs/records/job-report.js";
import { MAX_RUNS } from "../../../../../src/jobs/rules/job-record.js";
import type { RunOptions } from "../../../../../src/jobs/run/run-options.js";
import { jobRow, summarizeRun } from "../../../../../src/operator/diagnosis/job-summary.js";
import { createJobs } from "../../../../../src/jobs/index.js";
import { HOUR } from "../../world.js";
import { createWorld, CRON, DAY, DUE, MINUTE, triggered, WAYS, type Job, type World } from "../ways.js";

const reportOf = async ({ jobs, wait }: World): Promise<JobReport> =>
  (await wait(jobs.get("job"))) as JobReport;

/** Bills one of 60 customers each second, and stops when it is told to. */
function billing({ time }: World): { readonly job: Job; readonly billed: () => number } {
  let billed = 0;
  const job: Job = async ({ signal }) => {
    for (; billed < 60 && !signal.aborted; billed++) await time.sleep(1_000);
  };
  return { job, billed: () => billed };
}

type Abort = (host: ReturnType<World["host"]>, world: World) => unknown;
const ABORTS: Record<string, Abort> = {
  "an outage": (host) => host.outage(15_000),
  "a freeze": ({ system }) => system.suspend(15_000),
  "a forced release": (_, { admin }) => admin.forceRelease("job"),
  "the end of a drain": ({ locker }) => locker.close({ drainMs: 1_000 }),
};

describe.each(Object.entries(ABORTS))("a job that returns after %s has aborted its signal", (_, abort) => {
  async function stopHalfway(way: (typeof WAYS)[string], options: RunOptions) {
    const world = await createWorld();
    const host = world.host();
    const { job, billed } = billing(world);
    await way(world, host.locker, options, job);
    while (billed() < 7) await world.time.advance(1_000);
    void abort(host, world);
    await world.time.advance(MINUTE);
    return { world, host, job, billed };
  }

  test.each(Object.entries({ ...WAYS, trigger: triggered }))(
    "needs attention with %s",
    async (_name, way) => {
      const { world, host, billed } = await stopHalfway(way, {});
      expect(billed()).toBeLessThan(60);
      expect(await reportOf(world)).toMatchObject({
        state: "interrupted",
        problems: ["failed"],
        succeededAt: undefined,
      });
      expect(host.messages.join()).not.toMatch(/finish/);
    },
  );

  test.each(Object.entries(WAYS))("is retried with %s", async (_name, way) => {
    const { world, job, billed } = await stopHalfway(way, { retries: 1 });
    await way(world, world.host().locker, { retries: 1 }, job);
    await world.time.advance(3 * MINUTE);
    expect(billed()).toBe(60);
    expect(await reportOf(world)).toMatchObject({
      problems: [],
      lastRun: { attempt: 2, outcome: "succeeded" },
    });
  });

  test("doesn't advance previousRunAt", async () => {
    const { world } = await stopHalfway(WAYS["runOnce with cron"] as never, {});
    await world.time.advance(DAY);
    const next = createJobs(world.host().locker).runOnce(
      "job",
      { cron: CRON },
      ({ previousRunAt }) => previousRunAt,
    );
    expect(await world.wait(next)).toEqual({ ran: true, result: undefined });
  });
});

test("a job that throws after it has lost its lock was interrupted", async () => {
  const world = await createWorld();
  const { locker, outage } = world.host();
  const running = createJobs(locker).runOnce("job", { everyMs: DAY }, async ({ signal }) => {
    outage(12_000);
    await world.time.sleep(15_000);
    signal.throwIfAborted();
  });
  await world.error(running);
  expect(await reportOf(world)).toMatchObject({ state: "interrupted" });
});

test("a job that has returned in time has succeeded, even if the lock is lost while that is being recorded", async () => {
  const { host, wait } = await createWorld();
  const { locker, outage, warnings } = host();
  const running = createJobs(locker).runOnce(
    "job",
    { everyMs: DAY, retries: 1 },
    () => (outage(15_000), "billed"),
  );
  expect(await wait(running)).toEqual({ ran: true, result: "billed" });
  expect(warnings).toContain("JOB_RECORD_AT_RISK");
});

describe.each(Object.entries(WAYS))("the retries of %s", (_, way) => {
  /** Each host wants a run that fails until `failsForMs` after its scheduled time. */
  async function failing(options: RunOptions, { hosts = 1, failsForMs = Infinity } = {}) {
    const world = await createWorld();
    const attempts: { readonly atMs: number; readonly token: number }[] = [];
    const job: Job = ({ lease }) => {
      const atMs = world.time.trueMs() - MINUTE;
      attempts.push({ atMs, token: lease.token });
      if (atMs < failsForMs) throw new Error("503");
    };
    const addHost = async (aheadMs = 0): Promise<ReturnType<World["host"]>> => {
      const host = world.host(aheadMs);
      await way(world, host.locker, options, job);
      return host;
    };
    const first = await addHost();
    for (let i = 1; i < hosts; i++) await addHost();
    const gapsIn = (unitMs: number): number[] =>
      attempts.slice(1).map(({ atMs }, i) => Math.round((atMs - (attempts[i]?.atMs ?? 0)) / unitMs));
    return { ...world, world, first, attempts, addHost, gapsIn };
  }

  test("each have a higher token, so a guard rejects what is left of the attempt before", async () => {
    const { time, attempts } = await failing({ retries: 2 });
    await time.advance(2 * MINUTE);

    const guard = memoryGuard();
    const leases = attempts.map(({ token }) => ({ key: "job", token }));
    expect(leases).toHaveLength(3);
    for (const [i, lease] of leases.entries()) {
      guard.check(lease);
      for (const earlier of leases.slice(0, i)) expect(() => guard.check(earlier)).toThrow(StaleTokenError);
    }
  });

  test("wait twice as long each time, up to a minute, however many hosts compete for them", async () => {
    const { time, gapsIn } = await failing({ retries: 7 }, { hosts: 3 });
    await time.advance(10 * MINUTE);
    expect(gapsIn(1_000)).toEqual([2, 4, 8, 16, 32, 60, 60]);
  });

  test("outlast an outage of hours with retryDelayMs", async () => {
    const { time, world, gapsIn } = await failing(
      { retries: 10, retryDelayMs: HOUR / 2 },
      { failsForMs: 1.9 * HOUR },
    );
    await time.advance(3 * HOUR);
    expect(gapsIn(MINUTE)).toEqual([30, 30, 30, 30]);
    expect(await reportOf(world)).toMatchObject({ state: "succeeded", problems: [], retryAt: undefined });
  });

  test("outlast an outage of the backends for as long", async () => {
    const { time, first, attempts } = await failing(
      { retries: 4, retryDelayMs: 5 * MINUTE },
      { failsForMs: MINUTE },
    );
    await time.advance(2 * MINUTE);
    first.outage(15 * MINUTE);
    await time.advance(20 * MINUTE);
    expect(attempts).toHaveLength(2);
  });

  test("hold no lock while they are pending, and are shown with their time", async () => {
    const { time, world, owners } = await failing({ retries: 1, retryDelayMs: HOUR });
    await time.advance(5 * MINUTE);
    expect(await owners("job")).toEqual([undefined, undefined, undefined]);

    const report = await reportOf(world);
    expect(report).toMatchObject({ state: "retrying", problems: ["failed"] });
    expect(Number(report.retryAt) - Number(report.lastRun?.endedAt)).toBe(HOUR);
    expect(jobRow(report)).toMatchObject({
      status: { text: "failed, retrying" },
      problems: [expect.stringMatching(/^failed: 503; next retry at /)],
      nextRun: expect.stringMatching(/^retry /),
    });
  });

  test("are no longer announced once no host has turned up for them", async () => {
    const { time, world, first } = await failing({ retries: 1, retryDelayMs: 10 * MINUTE });
    await time.advance(2 * MINUTE);
    first.system.crash();
    await time.advance(13 * MINUTE);
    expect(await reportOf(world)).toMatchObject({
      state: "failed",
      problems: ["failed"],
      retryAt: undefined,
    });
  });

  test("leave the name and the token of a host that has died in a warning and in the history", async () => {
    const world = await createWorld();
    const [dead, survivor] = [world.host(), world.host()];
    let token = 0;
    await way(world, dead.locker, { retries: 2 }, ({ lease }) => {
      token = lease.token;
      return new Promise(() => dead.system.crash());
    });
    await world.time.advance(MINUTE + 5_000);
    await way(world, survivor.locker, { retries: 2 }, ({ attempt }) => {
      if (attempt === 2) throw new Error("503");
    });
    await world.time.advance(3 * MINUTE);

    const { lastRun } = await reportOf(world);
    expect(lastRun).toMatchObject({
      attempt: 3,
      outcome: "succeeded",
      interrupted: { label: dead.label, token },
    });
    expect(lastRun && summarizeRun(lastRun).details).toContain(`interrupted on ${dead.label}`);
    expect(survivor.messages.filter((text) => text.includes("takes over"))).toEqual([
      expect.stringContaining(`from ${dead.label} (attempt 1, token ${token})`),
    ]);
  });
});

describe("a pending retry of schedule", () => {
  const OPTIONS = { cron: CRON, retries: 2, retryDelayMs: HOUR };

  /** The first attempt has failed, a minute ago. */
  async function pending(options = OPTIONS) {
    const world = await createWorld();
    const host = world.host();
    const minutes: number[] = [];
    let isDown = true;
    const job: Job = () => {
      minutes.push(Math.floor(world.time.trueMs() / MINUTE));
      if (isDown) throw new Error("503");
    };
    const scheduled = await createJobs(host.locker).schedule("job", options, job);
    await world.time.advance(2 * MINUTE);
    return { ...world, first: host, scheduled, job, minutes, recover: () => (isDown = false) };
  }

  test.each([CRON, "2 8 15 * *"])("survives a deployment with the schedule %j", async (cron) => {
    const { time, wait, first, host, job, minutes, recover } = await pending();
    await wait(first.locker.close({ drainMs: MINUTE }));
    expect(time.trueMs()).toBeLessThan(2.1 * MINUTE);

    recover();
    await time.advance(57 * MINUTE);
    await createJobs(host().locker).schedule("job", { ...OPTIONS, cron }, job);
    await time.advance(2 * HOUR);
    expect(minutes).toEqual([1, 61]);
  });

  test.each([
    ["goes on after a rerun that fails", false, [1, 2, 61, 121]],
    ["ends after a rerun that succeeds", true, [1, 2]],
  ])("%s", async (_, isRepaired, expected) => {
    const { time, wait, scheduled, minutes, recover } = await pending();
    if (isRepaired) recover();
    await wait(Promise.allSettled([scheduled.trigger(DUE)]));
    await time.advance(3 * HOUR);
    expect(minutes).toEqual(expected);
  });

  test("outlasts more manual runs than the history has room for, and needs attention after each", async () => {
    const { time, wait, jobs, scheduled, minutes, recover } = await pending();
    recover();
    for (let i = 0; i <= MAX_RUNS; i++) await wait(scheduled.trigger());
    expect(await wait(jobs.get("job"))).toMatchObject({ state: "retrying", problems: ["failed"] });
    await time.advance(HOUR);
    expect(minutes.at(-1)).toBe(61);
  });

  test("is announced although the clock jumps ahead as the attempt fails", async () => {
    const { time, host } = await createWorld();
    const { locker, system } = host();
    const attempts: number[] = [];
    await createJobs(locker).schedule("job", { ...OPTIONS, retryDelayMs: MINUTE }, ({ attempt }) => {
      if (attempts.push(attempt) > 1) return;
      system.jumpWall(DAY);
      void time.sleep(2_000).then(() => system.jumpWall(-DAY));
      throw new Error("503");
    });
    await time.advance(5 * MINUTE);
    expect(attempts).toEqual([1, 2]);
  });

  test("that a timeout has announced is taken back with a warning if the job returns too late for it", async () => {
    const { time, host } = await createWorld();
    const { locker, warnings } = host();
    const options = { cron: "1,11 8 * * *", retries: 1, retryDelayMs: 5 * MINUTE, timeoutMs: MINUTE };
    await createJobs(locker).schedule("job", options, () => time.sleep(6 * MINUTE));
    await time.advance(8 * MINUTE);
    expect(warnings).toContain("JOB_SKIPPED");
  });

  test("isn't announced for a time after the next run", async () => {
    const { time, wait, jobs, first, minutes } = await pending({ ...OPTIONS, cron: "1,31 * * * *" });
    expect(await wait(jobs.get("job"))).toMatchObject({ state: "failed", retryAt: undefined });
    expect(first.messages.join()).toContain("the next run is due before a retry would be");
    await time.advance(45 * MINUTE);
    expect(minutes).toEqual([1, 31]);
  });
});

describe("runOnce", () => {
  const OPTIONS = { scheduledAt: DUE, retries: 1, retryDelayMs: 10 * MINUTE };

  /** A host has recorded a failure, and is then frozen for longer than the delay. */
  async function failedOnFrozenHost() {
    const world = await createWorld();
    const { locker, system } = world.host();
    await world.time.advance(MINUTE);
    const first = createJobs(locker).runOnce("job", OPTIONS, () => Promise.reject(new Error("503")));
    await world.time.advance(1_000);
    system.stall(15 * MINUTE);
    return { ...world, first };
  }

  test("reports another host's retry that is due after its wait", async () => {
    const { host, wait } = await failedOnFrozenHost();
    expect(await wait(createJobs(host().locker).runOnce("job", OPTIONS, () => "billed"))).toEqual({
      ran: false,
      reason: "retry-pending",
    });
  });

  test("takes a retry that is due within its wait, and the first host then reports no failure", async () => {
    const { host, time, first } = await failedOnFrozenHost();
    const second = createJobs(host().locker).runOnce("job", { ...OPTIONS, waitMs: 11 * MINUTE }, () =>
      time.trueMs(),
    );
    await time.advance(20 * MINUTE);
    expect(await second).toEqual({ ran: true, result: expect.closeTo(11 * MINUTE, -3) });
    expect(await first).toEqual({ ran: false, reason: "already-ran", lastRunAt: DUE });
  });

  test.each([
    { retryDelayMs: 1_000 },
    { retries: 1, retryDelayMs: 0 },
    { retries: 1, retryDelayMs: 2 * DAY },
  ])("rejects %j", async (options) => {
    const { locker } = (await createWorld()).host();
    await expect(
      createJobs(locker).runOnce("job", { everyMs: DAY, ...options }, () => undefined),
    ).rejects.toMatchObject({
      code: "INVALID_OPTION",
      option: "retryDelayMs",
    });
  });
});

test.each(Object.entries(WAYS))(
  "a host that has slept through a rival's failed retry waits for the next, with %s",
  async (_, way) => {
    const world = await createWorld();
    const [slow, rival] = [world.host(), world.host()];
    const options = { retries: 2, retryDelayMs: 10 * MINUTE };
    const attempts: string[] = [];
    const jobOn =
      ({ label }: typeof slow): Job =>
      () => {
        attempts.push(label);
        throw new Error("503");
      };
    await way(world, slow.locker, options, jobOn(slow));
    while (attempts.length === 0) await world.time.advance(1_000);

    await world.time.advance(10 * MINUTE - 5_000);
    await world.stopReplication();
    // So it only learns of that retry under the lock.
    slow.readStale([0, 1, 2]);
    slow.system.stall(30_000);
    await way(world, rival.locker, { ...options, retryDelayMs: HOUR / 2 }, jobOn(rival));
    await world.time.advance(5 * MINUTE);
    expect(attempts).toEqual([slow.label, rival.label]);

    rival.system.crash();
    await world.time.advance(HOUR);
    expect(attempts).toEqual([slow.label, rival.label, slow.label]);
  },
);

test("a call that waits for a hung run on its own host learns that another host has done its run", async () => {
  const { host, admin, time, wait } = await createWorld();
  const [hung, other] = [host(), host()];
  await time.advance(MINUTE);
  createJobs(hung.locker)
    .runOnce("job", { scheduledAt: DUE }, () => time.sleep(DAY))
    .catch(() => undefined);
  await time.advance(1_000);
  await wait(admin.forceRelease("job"));
  await time.advance(MINUTE);

  const next = { scheduledAt: new Date(+DUE + MINUTE), waitMs: HOUR };
  const waiting = createJobs(hung.locker).runOnce("job", next, () => undefined);
  await wait(createJobs(other.locker).runOnce("job", next, () => undefined));
  expect(await time.until(waiting, { limitMs: 5_000 })).toMatchObject({ ran: false, reason: "already-ran" });
});

test("a call says why it couldn't retry, and still rejects with the job's own error", async () => {
  const { host, client, memoryBackends, time, wait, error } = await createWorld();
  const { locker, messages } = host();
  const running = createJobs(locker).runOnce("job", { everyMs: DAY, retries: 1, retryDelayMs: HOUR }, () => {
    throw new Error("503");
  });
  await time.advance(MINUTE);
  for (const backend of memoryBackends) backend.restart("lost");
  await wait(client({ maxValidityMs: 5_000 }).locker.admin.bootstrap());

  expect((await error(running)).message).toBe("503");
  expect(messages.at(-1)).toMatch(/retr.*maxValidityMs/);
});
