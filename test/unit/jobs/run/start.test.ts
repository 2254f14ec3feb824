/** One table of faults against every way to start an attempt of a job. */
import { describe, expect, it } from "vitest";
import {
  createLocker,
  type Backend,
  type Locker,
  type RunOnceOptions,
  type ScheduledRun,
} from "../../../../src/index.js";
import { parseCron } from "../../../../src/jobs/run/cron.js";
import { faulty } from "../../../../src/testing/index.js";
import { changed } from "../../../tools/vitest/changed.js";
import { createStage } from "../../locker/stage.js";
import { HOUR, START } from "../world.js";

const MINUTE = 60_000;
const DAY = 24 * HOUR;
/** One minute after the start of a virtual world. */
const CRON = "1 8 * * *";
const DUE = new Date(START + MINUTE);

type Job = (run: ScheduledRun) => unknown;
type Options = Pick<RunOnceOptions, "retries" | "ttlMs">;
type World = Awaited<ReturnType<typeof createWorld>>;
/** Makes a host want the run at {@link DUE}. */
type Way = (world: World, locker: Locker, options: Options, job: Job) => unknown;

/** Where a fault strikes: just before the servers execute the read under the lock, or the claim. */
type Moment = "read" | "claim";

async function createWorld(members = 3) {
  // Loading croner takes real time.
  await parseCron({ cron: CRON, timeZone: "UTC" });
  const stage = createStage();
  const { time } = stage;

  function host(aheadMs = 0) {
    const system = time.process({ wallOffsetMs: aheadMs });
    let onRequest: ((moment: Moment, text: string) => unknown) | undefined;
    const watched = (backend: Backend): Backend => {
      const open: Backend["open"] = (deployment) => {
        const store = backend.open(deployment);
        return changed(store, {
          readJob: async (name, intent) => (
            name === "job" && (await onRequest?.("read", "")),
            store.readJob(name, intent)
          ),
          swapJob: async (name, text, ...rest) => (
            await onRequest?.("claim", text),
            store.swapJob(name, text, ...rest)
          ),
        });
      };
      return changed(backend, { open });
    };
    const links = stage.memoryBackends
      .slice(0, members)
      .map((each) =>
        faulty(watched(each), { sleep: time.sleep, random: time.random, receive: system.awake }),
      );
    const locker = createLocker({ backends: links, system });
    const warnings: string[] = [];
    locker.on("warning", ({ code }) => warnings.push(code));

    return {
      locker,
      system,
      warnings,
      outage(ms: number): void {
        for (const link of links) link.kill();
        void time.sleep(ms).then(() => links.forEach((link) => link.revive()));
      },
      /** Holds back this host's requests while `fault` runs. */
      at(wanted: Moment, attempt: number, fault: () => unknown): void {
        let fromMs = attempt === 1 ? 0 : Infinity;
        locker.on("jobFailed", () => (fromMs = time.trueMs() + 1_999));
        let struck: Promise<unknown> | undefined;
        onRequest = (moment, text) => {
          const isNow = moment === wanted && time.trueMs() >= fromMs && locker.status().leases > 0;
          if (isNow && (moment === "read" || text.includes('"running"'))) struck ??= Promise.resolve(fault());
          return struck;
        };
      },
    };
  }

  const operator = host().locker;
  await stage.wait(operator.withLock("ready", () => undefined));
  return {
    ...stage,
    host,
    admin: operator.admin,
    untilDue: () => time.sleep(Math.max(0, MINUTE - time.trueMs())),
  };
}

function once(identity: RunOnceOptions): Way {
  return async ({ time }, locker, options, job) => {
    await time.advance(Math.max(0, MINUTE - time.trueMs()));
    locker.runOnce("job", { ...identity, ...options }, job).catch(() => undefined);
  };
}

const WAYS: Record<string, Way> = {
  schedule: (_, locker, options, job) => locker.schedule("job", { cron: CRON, ...options }, job),
  "runOnce with scheduledAt": once({ scheduledAt: DUE }),
  "runOnce with everyMs": once({ everyMs: DAY }),
  "runOnce with cron": once({ cron: CRON }),
};

const requested: Way = async ({ admin, time, untilDue }, locker, options, job) => {
  await locker.schedule("job", { cron: "0 0 1 1 *", ...options }, job);
  if (time.trueMs() < MINUTE)
    untilDue()
      .then(() => admin.requestRun("job", { scheduledAt: "now", waitMs: 2 * MINUTE }))
      .catch(() => undefined);
};

const STARTS = [
  ...Object.entries({ ...WAYS, "a request": requested }).map(([name, way]) => ({ name, way, attempt: 1 })),
  ...Object.entries(WAYS).map(([name, way]) => ({ name: `a retry of ${name}`, way, attempt: 2 })),
];

describe.each(STARTS)("$name", ({ way, attempt }) => {
  /** Runs until the fault has struck the first host. Earlier attempts fail, and `starts` has the hosts of this one. */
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
    it("starts once after an outage that its lease survives", async () => {
      const { starts, settle } = await strike(moment, (host) => host.outage(4_000));
      await settle();
      expect(starts).toEqual(["first"]);
    });

    // A request stays taken, and its operator is told that it didn't start.
    const isUsedUp = way === requested && moment === "claim";

    it("starts once after an outage that costs it the lock", async () => {
      const { starts, settle } = await strike(moment, (host) => host.outage(15_000));
      await settle();
      expect(starts).toEqual(isUsedUp ? [] : ["first"]);
    });

    it("starts on another host, and only there, if its own freezes with the request in flight", async () => {
      const { starts, addHost, settle } = await strike(moment, ({ system }, { time }) => {
        system.stall(40_000);
        return time.sleep(39_000);
      });
      await addHost();
      await settle();
      expect(starts).toEqual(["second"]);
    });

    it("starts once although a server loses its data", async () => {
      const { starts, addHost, settle } = await strike(moment, (_, { memoryBackends }) =>
        memoryBackends[0]?.restart("lost"),
      );
      await addHost();
      await settle();
      expect(starts).toEqual(["first"]);
    });

    it("starts during a drain only if it is a first attempt", async () => {
      const { starts, first, settle, addHost } = await strike(
        moment,
        ({ locker }) => void locker.close({ drainMs: MINUTE }),
      );
      await settle();
      expect(first.warnings.includes("JOB_NOT_RETRIED")).toBe(attempt > 1);
      await addHost();
      await settle();
      expect(starts).toEqual([attempt === 1 ? "first" : "second"]);
    });

    it.runIf(attempt === 1)("leaves no long lock if its locker is closed", async () => {
      const { starts, owners, settle } = await strike(moment, ({ locker }) => void locker.close(), HOUR);
      await settle();
      expect([starts, await owners("job")]).toEqual([[], [undefined, undefined, undefined]]);
    });

    it.runIf(attempt > 1).each(["pauseJob", "forgetJob"] as const)(
      "is ended by %s, with a warning",
      async (call) => {
        const { starts, first, settle } = await strike(moment, (_, { admin }) => admin[call]("job"));
        await settle();
        expect(starts).toEqual([]);
        expect(first.warnings).toContain("JOB_NOT_RETRIED");
      },
    );
  });
});

describe("while a run that has lost its lock is still going", () => {
  const triggered: Way = async (world, locker, _, job) => {
    const scheduled = await locker.schedule("job", { cron: "0 0 1 1 *" }, job);
    void world.untilDue().then(() => scheduled.trigger());
  };
  const ways = Object.entries({
    ...WAYS,
    "runOnce with everyMs": once({ everyMs: 1_000 }),
    "a request": requested,
    trigger: triggered,
  });

  describe.each([
    ["before", 20_000],
    ["after", 58_000],
  ])("and lost it %s the next run was due", (_, outageAtMs) => {
    // While the lock is still held, an operator is told that the job is busy.
    it.each(ways.filter(([, way]) => way !== requested || outageAtMs < 40_000))(
      "%s waits for it",
      async (_name, way) => {
        const world = await createWorld();
        const { locker, outage } = world.host();
        const { time } = world;
        const events: string[] = [];
        const stubborn: Job = async ({ signal }) => {
          await time.sleep(78_000);
          events.push(signal.aborted ? "ended without its lock" : "ended");
        };
        locker.runOnce("job", { everyMs: DAY }, stubborn).catch(() => undefined);
        void time.sleep(outageAtMs).then(() => outage(11_000));

        await way(world, locker, {}, () => events.push("started"));
        await time.advance(4 * MINUTE);
        expect(events).toEqual(["ended without its lock", "started"]);
      },
    );
  });

  it("a call that doesn't wait says why, and other hosts can have the lock", async () => {
    const { host, time, wait } = await createWorld();
    const { locker, outage, warnings } = host();
    void locker.runOnce("job", { everyMs: 1_000 }, () => new Promise(() => outage(11_000)));
    await time.advance(20_000);

    const run = (on: Locker): Promise<unknown> =>
      wait(on.runOnce("job", { everyMs: 1_000, waitMs: 0 }, () => undefined));
    const error = { message: expect.stringContaining("has lost its lock but is still running") as string };
    expect(await run(locker)).toMatchObject({ reason: "still-running", error });
    expect(warnings).toContain("JOB_SKIPPED");
    expect(await run(host().locker)).toMatchObject({ ran: true });
  });
});

describe("the retries of runOnce", () => {
  it.each([
    [MINUTE, "ran", false],
    [5 * MINUTE, "the job's own error", true],
  ])("with waitMs: 0, after an outage of %i ms: %s", async (outageMs, expected, hasWarned) => {
    const { host, wait } = await createWorld();
    const { locker, outage, warnings } = host();
    const running = locker.runOnce("job", { everyMs: DAY, retries: 3, waitMs: 0 }, ({ attempt }) => {
      if (attempt > 1) return;
      outage(outageMs);
      throw new Error("the job's own error");
    });
    expect(
      await wait(
        running.then(
          () => "ran",
          ({ message }: Error) => message,
        ),
      ),
    ).toBe(expected);
    expect(warnings.includes("JOB_NOT_RETRIED")).toBe(hasWarned);
  });

  it.each([-2 * DAY, -HOUR, HOUR, 2 * DAY])(
    "are all used, and no more, by a host whose clock is off by %i ms",
    async (aheadMs) => {
      const { host, error, wait } = await createWorld();
      const { locker, outage } = host(aheadMs);
      const attempts: number[] = [];
      const job: Job = ({ attempt }) => {
        if (attempts.push(attempt) === 2) outage(20_000);
        throw new Error("failed");
      };
      await error(locker.runOnce("job", { everyMs: DAY, retries: 3 }, job));
      await wait(host().locker.runOnce("job", { everyMs: DAY, retries: 3 }, job));
      expect(attempts).toEqual([1, 2, 3, 4]);
    },
  );

  it.each([
    [0, 2 * DAY],
    [-2 * DAY, 0],
  ])("are shared on one backend by hosts whose clocks are off by %i and %i ms", async (firstMs, secondMs) => {
    const { host, time, error } = await createWorld(1);
    const [first, second] = [host(firstMs), host(secondMs)];
    const attempts: number[] = [];
    const run = ({ locker }: typeof first): Promise<unknown> =>
      locker.runOnce("job", { everyMs: DAY, retries: 1 }, ({ attempt }) => {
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
  it("with cron stays forgotten if that happens during the call", async () => {
    const { host, error, wait, admin } = await createWorld();
    const running = host().locker.runOnce("job", { cron: CRON, retries: 1 }, async () => {
      await admin.forgetJob("job");
      throw new Error("failed");
    });
    await error(running);
    expect(await wait(admin.jobs())).toEqual([]);
  });

  it("with cron takes a punctual trigger for today's on a host that knows its clock is behind", async () => {
    const { host, wait, untilDue } = await createWorld();
    const { locker } = host(-HOUR);
    await wait(locker.withLock("connect", untilDue));
    const outcome = await wait(locker.runOnce("job", { cron: CRON }, ({ scheduledAt }) => scheduledAt));
    expect(outcome).toEqual({ ran: true, result: DUE });
  });

  it("with everyMs is due at most 30 minutes early", async () => {
    const { host, time, wait } = await createWorld();
    const { locker } = host();
    const ran: boolean[] = [];
    for (const afterMs of [0, DAY - 31 * MINUTE, 2 * MINUTE]) {
      await time.advance(afterMs);
      ran.push((await wait(locker.runOnce("job", { everyMs: DAY }, () => undefined))).ran);
    }
    expect(ran).toEqual([true, false, true]);
  });

  it("with cron runs once for each scheduled time, whether its trigger is late, repeated or a moment early", async () => {
    const { host, time, wait, admin } = await createWorld();
    const { locker } = host();
    const schedule = { cron: "1 9 * * *", timeZone: "Europe/Berlin" };
    const days: number[] = [];
    for (const atMs of [3 * HOUR, 4 * HOUR, DAY, 2 * DAY - 500, 2 * DAY]) {
      await time.advance(MINUTE + atMs - time.trueMs());
      const running = locker.runOnce("job", schedule, ({ scheduledAt }) =>
        days.push((+scheduledAt - +DUE) / DAY),
      );
      await wait(running);
    }
    expect(days).toEqual([0, 1, 2]);
    expect(await wait(admin.job("job"))).toMatchObject({ nextRunAt: new Date(+DUE + 3 * DAY) });
  });

  it.each([
    [{ cron: CRON, everyMs: DAY }, "cron"],
    [{ cron: CRON, scheduledAt: DUE }, "cron"],
    [{ cron: "daily" }, "cron"],
    [{ cron: "0 0 1 7 *" }, "cron"],
    [{ cron: CRON, timeZone: "Berlin" }, "timeZone"],
    [{ everyMs: DAY, timeZone: "UTC" }, "timeZone"],
  ])("rejects %j", async (options, option) => {
    const { locker } = (await createWorld()).host();
    await expect(locker.runOnce("job", options, () => undefined)).rejects.toMatchObject({
      code: "INVALID_OPTION",
      option,
    });
  });
});
