/** One table of faults against every way to start an attempt of a job. */
import { describe, expect, test } from "vitest";
import { writeJob } from "../../../../../src/jobs/records/job-store.js";
import { NO_JOB } from "../../../../../src/jobs/rules/job-record.js";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import type { Locker } from "../../../../../src/index.js";
import { jobContextOf } from "../../../../../src/jobs/create-jobs.js";
import { createJobs } from "../../../../../src/jobs/index.js";
import { HOUR, START } from "../../world.js";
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
  type Moment,
  type Way,
  type World,
} from "../ways.js";

const STARTS = [
  ...Object.entries({ ...WAYS, trigger: triggered }).map(([name, way]) => ({ name, way, attempt: 1 })),
  ...Object.entries(WAYS).map(([name, way]) => ({ name: `a retry of ${name}`, way, attempt: 2 })),
];

describe.each(STARTS)("$name", ({ way, attempt }) => {
  /**
   * Runs until the fault has struck the first host. Earlier attempts fail, and `starts` has the hosts of this
   * one.
   */
  async function strike(
    moment: Moment,
    fault: (host: ReturnType<World["host"]>, world: World) => unknown,
    ttlMs?: number,
  ) {
    const world = await createWorld();
    const first = world.host();
    const starts: string[] = [];
    const want = (locker: Locker, name: string): unknown =>
      way(world, locker, { retries: attempt - 1, ttlMs }, (run) => {
        if (run.attempt < attempt) throw new Error("failed");
        starts.push(run.lease.remainingMs > 0 ? name : `${name} without the lock`);
      });

    const struck = new Promise<void>((resolve) =>
      first.at(moment, attempt, () => (resolve(), fault(first, world))),
    );
    await want(first.locker, "first");
    await world.wait(struck);
    return {
      ...world,
      first,
      starts,
      addHost: () => want(world.host().locker, "second"),
      settle: () => world.time.advance(4 * MINUTE),
    };
  }

  describe.each(["read", "claim"] as const)("at its %s", (moment) => {
    test("starts once after an outage that its lease survives", async () => {
      const { starts, settle } = await strike(moment, (host) => host.outage(4_000));
      await settle();
      expect(starts).toEqual(["first"]);
    });

    // A trigger only asks its own host, once.
    const isTrigger = way === triggered;

    test("starts once after an outage that costs it the lock", async () => {
      const { starts, settle } = await strike(moment, (host) => host.outage(15_000));
      await settle();
      // A trigger doesn't wait for a quorum to record it, so it starts while its lease is still valid.
      expect(starts).toEqual(["first"]);
    });

    test("starts on another host, and only there, if its own freezes with the request in flight", async () => {
      const { starts, addHost, settle, jobs, wait } = await strike(moment, ({ system }, { time }) => {
        system.stall(40_000);
        return time.sleep(39_000);
      });
      await addHost();
      await settle();
      expect(starts).toEqual(isTrigger ? [] : ["second"]);
      expect(await wait(jobs.get("job"))).toMatchObject({ problems: [] });
    });

    test("never starts without its lock, if its host is suspended while the replies are on their way", async () => {
      const { starts, settle } = await strike(moment, ({ system }) => system.suspend(15_000));
      await settle();
      expect(starts).toEqual(isTrigger ? [] : ["first"]);
    });

    test("starts once although a server loses its data", async () => {
      const { starts, addHost, settle } = await strike(moment, (_, { memoryBackends }) =>
        memoryBackends[0]?.restart("lost"),
      );
      await addHost();
      await settle();
      expect(starts).toEqual(["first"]);
    });

    test("starts during a drain only if it is a first attempt", async () => {
      const { starts, first, settle, addHost } = await strike(
        moment,
        ({ locker }) => void locker.close({ drainMs: MINUTE }),
      );
      await settle();
      // Any host that schedules the job takes the retry. One of `runOnce` needs another call.
      expect(first.warnings.includes("JOB_SKIPPED")).toBe(attempt > 1 && way !== WAYS["schedule"]);
      await addHost();
      await settle();
      expect(starts).toEqual([attempt === 1 ? "first" : "second"]);
    });

    test.runIf(attempt === 1)("leaves no long lock if its locker is closed", async () => {
      const { starts, owners, settle } = await strike(moment, ({ locker }) => void locker.close(), HOUR);
      await settle();
      expect([starts, await owners("job")]).toEqual([[], [undefined, undefined, undefined]]);
    });

    test.runIf(attempt > 1)("is stopped by forgetJob, with a warning", async () => {
      const { starts, first, settle } = await strike(moment, (_, { jobs }) => jobs.forget("job"));
      await settle();
      expect(starts).toEqual([]);
      expect(first.warnings).toContain("JOB_SKIPPED");
    });
  });
});

describe.each([
  ["its only server", 1, [0]],
  ["one of three servers, while another has missed the run", 3, [0]],
  ["two of three servers, while the third has missed the run", 3, [0, 1]],
])("a host that gets stale reads from %s", (_, members, stale) => {
  /**
   * `first` makes its attempts without the last of three servers. `second` reads from before they began, or
   * ended.
   */
  async function readStaleAfter(
    way: Way,
    job: Job,
    { retries = 0, isStartSeen = false, losesClaim = false } = {},
  ) {
    const world = await createWorld(members);
    const [first, second] = [world.host(), world.host()];
    const attempts: string[] = [];
    const on =
      (name: string): Job =>
      async (run) => {
        attempts.push(`${name} ${run.attempt}`);
        await world.time.sleep(5_000);
        return job(run);
      };

    first.links[2]?.kill();
    // The second host wants the run too, but is frozen until the first one has gone.
    if (way === WAYS["schedule"]) await way(world, second.locker, { retries }, on("second"));
    await world.time.advance(MINUTE / 2);
    second.system.stall(1.5 * MINUTE);
    if (!isStartSeen) await world.stopReplication();
    await way(world, first.locker, { retries }, on("first"));
    await world.time.advance(MINUTE + 2_000 - world.time.trueMs());
    if (isStartSeen) await world.stopReplication();
    await world.time.advance(45_000);
    first.system.crash();

    second.readStale(stale);
    if (losesClaim)
      second.at(
        "claim",
        1,
        () => (
          second.outage(15_000),
          Promise.reject(new BackendError("BACKEND_DISCONNECTED", { backend: "any", detail: "reset" }))
        ),
      );
    await world.time.advance(14_000);
    if (way !== WAYS["schedule"]) await way(world, second.locker, { retries }, on("second"));
    await world.time.advance(2 * MINUTE);
    // What the second host has left behind must not mislead a third one.
    await way(world, world.host().locker, { retries }, on("third"));
    await world.time.advance(2 * MINUTE);
    return { attempts, report: await world.wait(world.jobs.get("job")) };
  }

  const fail: Job = () => Promise.reject(new Error("503"));

  describe.each(Object.entries(WAYS))("with %s", (_name, way) => {
    test.each<[string, Job]>([
      ["succeeded", () => undefined],
      ["failed", fail],
      ["interrupted", () => new Promise(() => undefined)],
    ])("doesn't repeat a run whose outcome is %s", async (outcome, job) => {
      const { attempts, report } = await readStaleAfter(way, job);
      expect(attempts).toEqual(["first 1"]);
      expect(report).toMatchObject({ lastRun: { outcome, label: "web-2" } });
    });

    test.each<[string, Job]>([
      ["succeeded", () => undefined],
      ["failed", fail],
      ["lost its host", () => new Promise(() => undefined)],
    ])(
      "doesn't repeat a run that has %s, even if an outage would make it withdraw a claim",
      async (_outcome, job) => {
        const { attempts } = await readStaleAfter(way, job, { losesClaim: true });
        expect(attempts).toEqual(["first 1"]);
      },
    );

    test("doesn't retry a run whose success it has missed", async () => {
      const { attempts, report } = await readStaleAfter(way, () => undefined, {
        retries: 2,
        isStartSeen: true,
      });
      expect(attempts).toEqual(["first 1"]);
      expect(report).toMatchObject({ state: "succeeded", problems: [] });
    });

    test("doesn't exceed the limit on retries", async () => {
      const { attempts } = await readStaleAfter(way, fail, { retries: 2, isStartSeen: true });
      expect(attempts).toEqual(["first 1", "first 2", "first 3"]);
    });
  });
});

describe.each(Object.entries(WAYS))("confirming the read of %s", (_, way) => {
  test("costs the host that starts the run one write, and a host that skips it none", async () => {
    const world = await createWorld(1);
    const [first, second] = [world.host(), world.host()];
    for (const { locker } of [first, second]) {
      await way(world, locker, {}, () => undefined);
      await world.time.advance(2 * MINUTE);
    }
    // The confirmation, the claim and the result.
    expect([first.writesUnderLock(), second.writesUnderLock()]).toEqual([3, 0]);
  });
});

describe("while a run that has lost its lock is still going", () => {
  const ways = Object.entries({
    ...WAYS,
    "runOnce with everyMs": once({ everyMs: 1_000 }),
    trigger: triggered,
  });

  describe.each([
    ["before", 20_000],
    ["after", 58_000],
  ])("and lost it %s the next run was due", (_, outageAtMs) => {
    test.each(ways)("%s waits for it", async (_name, way) => {
      const world = await createWorld();
      const { locker, outage } = world.host();
      const { time } = world;
      const events: string[] = [];
      const stubborn: Job = async ({ signal }) => {
        await time.sleep(78_000);
        events.push(signal.aborted ? "ended without its lock" : "ended");
      };
      createJobs(locker)
        .runOnce("job", { everyMs: DAY }, stubborn)
        .catch(() => undefined);
      void time.sleep(outageAtMs).then(() => outage(11_000));

      await way(world, locker, {}, () => events.push("started"));
      await time.advance(4 * MINUTE);
      expect(events).toEqual(["ended without its lock", "started"]);
    });
  });

  test("a call that doesn't wait says why, and other hosts can have the lock", async () => {
    const { host, time, wait } = await createWorld();
    const { locker, outage, warnings } = host();
    void createJobs(locker).runOnce("job", { everyMs: 1_000 }, () => new Promise(() => outage(11_000)));
    await time.advance(20_000);

    const run = (on: Locker): Promise<unknown> =>
      wait(createJobs(on).runOnce("job", { everyMs: 1_000, waitMs: 0 }, () => undefined));
    const error = { message: expect.stringContaining("has lost its lock but is still running") as string };
    expect(await run(locker)).toMatchObject({ reason: "still-running", error });
    expect(warnings).toContain("JOB_SKIPPED");
    expect(await run(host().locker)).toMatchObject({ ran: true });
  });
});

describe("the retries of runOnce", () => {
  test.each([
    [MINUTE, "ran", false],
    [5 * MINUTE, "the job's own error", true],
  ])("with waitMs: 0, after an outage of %i ms: %s", async (outageMs, expected, hasWarned) => {
    const { host, wait } = await createWorld();
    const { locker, outage, warnings } = host();
    const running = createJobs(locker).runOnce(
      "job",
      { everyMs: DAY, retries: 3, waitMs: 0 },
      ({ attempt }) => {
        if (attempt > 1) return;
        outage(outageMs);
        throw new Error("the job's own error");
      },
    );
    expect(
      await wait(
        running.then(
          () => "ran",
          ({ message }: Error) => message,
        ),
      ),
    ).toBe(expected);
    expect(warnings.includes("JOB_SKIPPED")).toBe(hasWarned);
  });

  test.each([-2 * DAY, -HOUR, HOUR, 2 * DAY])(
    "are all used, and no more, by a host whose clock is off by %i ms",
    async (aheadMs) => {
      const { host, error, wait } = await createWorld();
      const { locker, outage } = host(aheadMs);
      const attempts: number[] = [];
      const job: Job = ({ attempt }) => {
        if (attempts.push(attempt) === 2) outage(20_000);
        throw new Error("failed");
      };
      await error(createJobs(locker).runOnce("job", { everyMs: DAY, retries: 3 }, job));
      await wait(createJobs(host().locker).runOnce("job", { everyMs: DAY, retries: 3 }, job));
      expect(attempts).toEqual([1, 2, 3, 4]);
    },
  );

  test.each([
    [0, 2 * DAY],
    [-2 * DAY, 0],
  ])("are shared on one backend by hosts whose clocks are off by %i and %i ms", async (firstMs, secondMs) => {
    const { host, time, error } = await createWorld(1);
    const [first, second] = [host(firstMs), host(secondMs)];
    const attempts: number[] = [];
    const run = ({ locker }: typeof first): Promise<unknown> =>
      createJobs(locker).runOnce("job", { everyMs: DAY, retries: 1 }, ({ attempt }) => {
        if (attempts.push(attempt) === 1) first.outage(MINUTE);
        throw new Error("failed");
      });
    run(first).catch(() => undefined);
    await time.advance(15_000);
    await error(run(second));
    expect(attempts).toEqual([1, 2]);
  });
});

describe("a daily job", () => {
  test("with cron stays forgotten if that happens during the call", async () => {
    const { host, error, wait, jobs } = await createWorld();
    const running = createJobs(host().locker).runOnce("job", { cron: CRON, retries: 1 }, async () => {
      await jobs.forget("job");
      throw new Error("failed");
    });
    await error(running);
    expect(await wait(jobs.list())).toEqual([]);
  });

  test("with cron takes a punctual trigger for today's on a host that knows its clock is behind", async () => {
    const { host, wait, untilDue } = await createWorld();
    const { locker } = host(-HOUR);
    await wait(locker.withLock("connect", untilDue));
    const outcome = await wait(
      createJobs(locker).runOnce("job", { cron: CRON }, ({ scheduledAt }) => scheduledAt),
    );
    expect(outcome).toEqual({ ran: true, result: DUE });
  });

  test("with everyMs is due at most 30 minutes early", async () => {
    const { host, time, wait } = await createWorld();
    const { locker } = host();
    const ran: boolean[] = [];
    for (const afterMs of [0, DAY - 31 * MINUTE, 2 * MINUTE]) {
      await time.advance(afterMs);
      ran.push((await wait(createJobs(locker).runOnce("job", { everyMs: DAY }, () => undefined))).ran);
    }
    expect(ran).toEqual([true, false, true]);
  });

  test("with cron runs once for each scheduled time, whether its trigger is late, repeated or a moment early", async () => {
    const { host, time, wait, jobs } = await createWorld();
    const { locker } = host();
    const schedule = { cron: "1 9 * * *", timeZone: "Europe/Berlin" };
    const days: number[] = [];
    for (const atMs of [3 * HOUR, 4 * HOUR, DAY, 2 * DAY - 500, 2 * DAY]) {
      await time.advance(MINUTE + atMs - time.trueMs());
      const running = createJobs(locker).runOnce("job", schedule, ({ scheduledAt }) =>
        days.push((+scheduledAt - +DUE) / DAY),
      );
      await wait(running);
    }
    expect(days).toEqual([0, 1, 2]);
    expect(await wait(jobs.get("job"))).toMatchObject({ nextRunAt: new Date(+DUE + 3 * DAY) });
  });

  test.each([
    [{ cron: CRON, everyMs: DAY }, "cron"],
    [{ cron: CRON, scheduledAt: DUE }, "cron"],
    [{ cron: "daily" }, "cron"],
    [{ cron: "0 0 1 7 *" }, "cron"],
    [{ cron: CRON, timeZone: "Berlin" }, "timeZone"],
    [{ everyMs: DAY, timeZone: "UTC" }, "timeZone"],
  ])("rejects %j", async (options, option) => {
    const { locker } = (await createWorld()).host();
    await expect(createJobs(locker).runOnce("job", options, () => undefined)).rejects.toMatchObject({
      code: "INVALID_OPTION",
      option,
    });
  });
});

describe.each(Object.entries(WAYS))(
  "%s starts a run once, although its lock is released by force",
  (_, way) => {
    const STEPS = ["read", "confirmation", "claim"] as const;
    const orders = STEPS.flatMap((first) => [...STEPS, "job" as const].map((second) => ({ first, second })));

    test.each(orders)(
      "at its $first, and it resumes at the next holder's $second",
      async ({ first, second }) => {
        const aheadOfTokens = (START + HOUR) * 1000;
        for (const [fence, claimDelayMs] of [
          [0, 0],
          [aheadOfTokens, 0],
          [aheadOfTokens, 1_000],
        ] as const) {
          const world = await createWorld(1);
          const [stuck, other] = [world.host(), world.host()];
          // If the record's revisions are ahead of the tokens, both hosts choose the same one.
          const update = { record: { ...NO_JOB, fence }, claimAgeMs: 0, mustWrite: true };
          await world.wait(writeJob(jobContextOf(world.host().locker).core, "job", update));

          const starts: string[] = [];
          // The test is already advancing the time.
          const inSleep = { ...world, time: { ...world.time, advance: world.time.sleep } };
          let hasArrived = false;
          if (second !== "job") other.at(second, 1, () => ((hasArrived = true), world.time.sleep(500)));
          stuck.at(first, 1, async () => {
            await world.admin.forceRelease("job");
            await way(inSleep, other.locker, {}, () => starts.push("other"));
            while (!hasArrived && starts.length === 0) await world.time.sleep(10);
            stuck.at("claim", 1, () => world.time.sleep(claimDelayMs));
          });
          await way(world, stuck.locker, {}, () => starts.push("stuck"));
          await world.time.advance(3 * MINUTE);

          expect({ hasArrived, starts }).toEqual({
            hasArrived: second !== "job",
            starts: [expect.any(String)],
          });
        }
      },
    );
  },
);
