/** Scheduled jobs in virtual time: daylight saving time, overlaps, rollouts, retries and catch-up. */
import { describe, expect, test, vi } from "vitest";
import { createLocker } from "../../../../../src/core/api/create-locker.js";
import { memory } from "../../../../../src/backends/memory.js";
import type { ScheduledFunction } from "../../../../../src/jobs/schedule/schedule-options.js";
import { JobView } from "../../../../../src/jobs/schedule/job-view.js";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import { createJobs } from "../../../../../src/jobs/index.js";
import { changed } from "../../../../tools/vitest/changed.js";
import { HOUR, LIMIT, START, text, world, type Host } from "../../world.js";
import { createWorld, DAY, MINUTE } from "../../run/ways.js";
import { tryWithDetails } from "../../../../tools/try-with-details.js";

describe("a scheduled job", () => {
  test("runs once at each scheduled time, including when daylight saving time starts and ends", async () => {
    const berlin = { cron: "30 2,14 * * *", timeZone: "Europe/Berlin" };
    const spring = world("2027-03-28T00:50Z");
    for (const host of [spring.host(), spring.host(300), spring.host(-300)]) await host.schedule(berlin);
    await spring.time.advance(HOUR);
    // 02:30 does not exist, so it runs at 03:00.
    expect(spring.runs).toEqual(["03-28T01:00"]);

    // 02:30 comes twice.
    const autumn = world("2027-10-31T00:25Z");
    for (const host of [autumn.host(), autumn.host()]) await host.schedule(berlin);
    await autumn.time.advance(1.2 * HOUR);
    expect(autumn.runs).toEqual(["10-31T00:30"]);
  });

  test("is caught up when all hosts were down, but not by a rollout", async () => {
    const { time, runs, host } = world("2027-06-01T02:30Z");
    const before = host();
    const daily = { cron: "0 3 * * *" };
    await before.schedule(daily);
    await time.advance(60_000);
    before.process.crash();
    await time.advance(HOUR);
    // 03:31. All of them come back together.
    const hosts = [host(), host(), host()];
    // The new version spells the same times differently.
    for (const each of hosts) await each.schedule({ cron: "00 03 * * *", timeZone: "Etc/UTC" });
    await time.advance(60_000);
    expect(runs).toEqual(["06-01T03:00"]);
    // A new version schedules it for 03:15, and a renamed job for 03:20.
    for (const deployed of [host(), host(-HOUR)]) {
      await deployed.schedule({ cron: "15 3 * * *" });
      await deployed.schedule({ cron: "20 3 * * *" }, undefined, "renamed");
    }
    await time.advance(HOUR);
    expect(runs).toEqual(["06-01T03:00"]);
  });

  test("reports how many runs were missed, and when the last one was", async () => {
    const { time, host } = world("2027-06-01T02:30Z");
    const hourly = { cron: "0 * * * *", catchUpMs: 60_000 };
    const first = host();
    await first.schedule(hourly);
    await time.advance(HOUR);
    first.process.crash();
    await time.advance(3 * HOUR);
    const second = host();
    const reported: string[] = [];
    await second.schedule(
      hourly,
      ({ previousRunAt, scheduledAt }) => void reported.push(`${text(previousRunAt)} ${text(scheduledAt)}`),
    );
    await time.advance(HOUR);
    expect(reported).toEqual(["06-01T03:00 06-01T07:00"]);
    expect(second.warnings.join()).toContain("missed 3 scheduled times before 2027-06-01T07:00:00Z");
    const [job] = await time.until(createJobs(second.locker).list(), { limitMs: 10_000 });
    expect(job).toMatchObject({ name: "report", state: "succeeded", lastRun: { label: "web-2", missed: 3 } });
    expect(text(job?.nextRunAt)).toBe("06-01T08:00");
  });

  test.for([20_000, 90_000, HOUR])(
    "runs on time on a host that starts just before, with a clock %i ms ahead",
    async (aheadMs) => {
      const { time, host } = world("2027-06-01T02:59Z");
      await time.until(host().locker.admin.bootstrap(), { limitMs: 10_000 });
      await time.advance(50_000 - time.trueMs());
      const startedMs: number[] = [];
      await host(aheadMs).schedule({ cron: "0 3 * * *", catchUpMs: 10_000 }, () =>
        startedMs.push(time.trueMs()),
      );
      await time.advance(HOUR);
      expect(startedMs.map((ms) => Math.floor(ms / 2_000))).toEqual([30]);
    },
  );

  test.for([1, 3])(
    "doesn't count a retry that the servers couldn't record (attempts before it: %i)",
    async (failures) => {
      const { time, host, backends } = world("2027-06-01T02:59Z");
      let isFull = false;
      const refusing = backends.map((backend) => {
        const open: typeof backend.open = (deployment) => {
          const store = backend.open(deployment);
          const write: typeof store.write = (writes, condition) =>
            isFull && writes[0].kind === "job"
              ? Promise.reject(new BackendError("BACKEND_REFUSED", { backend: "full", detail: "OOM" }))
              : store.write(writes, condition);
          return changed(store, { write });
        };
        return changed(backend, { open });
      });
      const worker = host(0, { backends: refusing });
      const attempts: number[] = [];
      await worker.schedule({ cron: "0 3 * * *", retries: failures }, ({ attempt }) => {
        attempts.push(attempt);
        if (attempt === failures) void time.sleep(100).then(() => (isFull = true));
        if (attempt <= failures) throw new Error("broken");
      });

      // Each attempt releases the lock, and so does the retry that couldn't be recorded.
      let releases = 0;
      const withdrawn = new Promise((resolve) =>
        worker.locker.on("released", () => ++releases > failures && resolve(0)),
      );
      await time.until(withdrawn, { limitMs: 120_000 });
      expect(createJobs(worker.locker).status()[0]?.runs).toMatchObject([
        { attempt: failures, reason: expect.stringContaining("broken") },
      ]);
      await time.advance(60_000);
      isFull = false;
      await time.advance(60_000);
      expect(attempts).toEqual(Array.from({ length: failures + 1 }, (_, i) => i + 1));
    },
  );

  test("does not overlap with itself, and starts the latest scheduled time after a long run", async () => {
    const { time, host } = world("2027-06-01T02:59Z");
    const log: string[] = [];
    const job: ScheduledFunction = async ({ scheduledAt }) => {
      log.push(`begin ${text(scheduledAt)}`);
      await time.sleep(150_000);
      log.push(`end ${text(scheduledAt)}`);
    };
    for (const each of [host(), host()]) await each.schedule({ cron: "* * * * *" }, job);
    await time.advance(7 * 60_000);
    expect(log.slice(0, 5)).toEqual([
      "begin 06-01T03:00",
      "end 06-01T03:00",
      "begin 06-01T03:02",
      "end 06-01T03:02",
      "begin 06-01T03:05",
    ]);
  });

  test("is retried up to its limit, on whichever host is left", async () => {
    const { time, host } = world("2027-06-01T02:59Z");
    const attempts: number[] = [];
    const hosts = [host(), host()];
    for (const each of hosts) {
      await each.schedule({ cron: "0 3 * * *", retries: 2 }, async ({ attempt }) => {
        attempts.push(attempt);
        if (attempt === 1) {
          each.process.crash();
          await each.process.awake();
        }
        // oxlint-disable-next-line typescript/only-throw-error -- clients of gRPC and HTTP do so
        throw { message: "no disk on redis://app:hunter2@a, password=hunter2" };
      });
    }
    await time.advance(10 * 60_000);
    expect(attempts).toEqual([1, 2, 3]);
    const [job] = await time.until(createJobs(host().locker).list(), { limitMs: 10_000 });
    expect(job).toMatchObject({
      state: "failed",
      lastRun: { reason: "no disk on redis://***@a, password=***" },
    });
    expect(hosts.flatMap(({ warnings }) => warnings).join()).not.toContain("hunter2");
  });

  test.each([
    [0, { state: "interrupted", lastRun: { label: "web-1", reason: "late" } }],
    [1, { state: "succeeded", lastRun: { label: "web-2" } }],
  ])("reports its outcome after its host was frozen, with %i retries", async (retries, job) => {
    const { time, host } = world("2027-06-01T02:59Z");
    const hosts = [host(), host()];
    for (const each of hosts) {
      await each.schedule({ cron: "0 3 * * *", retries, catchUpMs: 10_000 }, async ({ attempt }) => {
        if (attempt === 2) return;
        await time.sleep(20_000);
        each.process.suspend(60_000);
        await time.sleep(70_000);
        throw new Error("late");
      });
    }
    await time.advance(10 * 60_000);
    expect(await time.until(createJobs(host().locker).list(), { limitMs: 10_000 })).toMatchObject([job]);
    expect(hosts[0] && createJobs(hosts[0].locker).status()).toMatchObject([job]);
  });

  test("runs once, and on time, where clocks are an hour ahead and behind", async () => {
    const { time, runs, host } = world("2027-06-01T02:30Z");
    for (const each of [host(HOUR), host(), host(-HOUR)]) await each.schedule({ cron: "0 3 * * *" });
    await time.advance(HOUR);
    expect(runs).toEqual(["06-01T03:00"]);
  });

  test("runs after all backends have lost their data, unless it may already have run", async () => {
    const { time, runs, host, backends } = world("2027-06-01T02:30Z");
    for (const each of [host(), host()]) await each.schedule({ cron: "0 * * * *" });
    await time.advance(HOUR - 10_000);
    // 03:29:50. Both hosts live on.
    expect(runs).toEqual(["06-01T03:00"]);
    await time.advance(28 * 60_000);
    for (const backend of backends) backend.restart("lost");
    await time.advance(7 * 60_000);
    expect(runs).toEqual(["06-01T03:00", "06-01T04:00"]);
    await time.advance(56 * 60_000 - 1_000);
    for (const backend of backends) backend.restart("lost");
    const late = host(-5_000);
    await late.schedule({ cron: "0 * * * *" });
    await time.advance(10 * 60_000);
    expect(runs).toEqual(["06-01T03:00", "06-01T04:00", "06-01T05:00"]);
  });

  test("does not run twice when all backends lose their data just after the run and a new host starts", async () => {
    for (const behindMs of [5_000, 12_000, 20_000]) {
      const { time, runs, host, backends } = world("2027-06-01T02:58Z");
      for (const each of [host(), host(-behindMs)]) await each.schedule({ cron: "0 3 * * *" });
      await time.advance(121_000);
      expect(runs).toEqual(["06-01T03:00"]);
      for (const backend of backends) backend.restart("lost");
      // It puts the servers into service, and knows nothing of the job.
      void host().locker.withLock("other", () => undefined);
      await time.advance(5 * 60_000);
      expect(runs).toEqual(["06-01T03:00"]);
    }
  });

  test.each([
    ["lose all", "lost", 3],
    ["lose all", "lost", 2],
    ["come back with what they had", "kept", 3],
    ["come back with what they had", "kept", 2],
  ] as const)("loses no run when backends %s hours before it (%s, %i of 3)", async (_, memoryIs, count) => {
    const { time, runs, host, backends } = world("2027-06-01T02:58Z");
    const first = host();
    for (const each of [first, host()]) await each.schedule({ cron: "0 * * * *" });
    await time.advance(HOUR / 2);
    for (const backend of backends.slice(0, count)) backend.restart(memoryIs);
    await time.advance(HOUR);
    expect(runs).toEqual(["06-01T03:00", "06-01T04:00"]);
    expect(JSON.parse(JSON.stringify(createJobs(first.locker).status()))).toMatchObject([
      { state: "succeeded" },
    ]);
  });

  test.each([
    ["0 6 1 1,4,7,10 *", "2027-04-01T05:59Z"],
    ["0 6 31 * *", "2027-03-31T05:59Z"],
    ["0 6 1 1 *", "2028-01-01T05:59Z"],
  ])("runs though its last time was more than 40 days ago: %s", async (cron, now) => {
    const { time, runs, host } = world(now);
    for (const each of [host(), host()]) await each.schedule({ cron });
    await time.advance(120_000);
    expect(runs).toHaveLength(1);
  });

  test("runs although its host has waited for longer than servers retain a run", async () => {
    const { time, runs, host } = world("2027-04-01T06:00Z");
    const only = host();
    await only.schedule({ cron: "0 8 11 5 *" });
    await time.advance(60_000);
    // Only so that the test is quick. The 40 days end two hours before the run.
    only.process.stall((40 * 24 - 1) * HOUR);
    await time.advance((40 * 24 + 3) * HOUR);
    expect([...runs, ...only.warnings]).toEqual(["05-11T08:00"]);
  });

  test("continues at once after a host booted ten days ahead", async () => {
    const { time, runs, host } = world("2027-01-20T02:50Z");
    const hourly = { cron: "0 * * * *" };
    for (const each of [host(), host()]) await each.schedule(hourly);
    await time.advance(60_000);
    const wrong = host(240 * HOUR);
    await wrong.schedule(hourly);
    await time.advance(40_000);
    wrong.process.jumpWall(-240 * HOUR);
    await time.advance(HOUR);
    expect(runs).toEqual(["01-20T03:00"]);
  });

  test("runs at its first time although another application held its lock when the hosts started", async () => {
    const { time, runs, host } = world("2027-01-20T02:55Z");
    const lease = await time.until(host().locker.acquire("report", { keepAlive: true }), { limitMs: 10_000 });
    await host().schedule({ cron: "0 3 * * *" });
    await time.advance(60_000);
    await time.until(lease.release(), { limitMs: 10_000 });
    await time.advance(5 * 60_000);
    expect(runs).toEqual(["01-20T03:00"]);
  });

  test("reports each time that a hung job blocks, even on a single host", async () => {
    const { time, host } = world("2027-01-20T02:59:30Z");
    const only = host();
    await only.schedule({ cron: "* * * * *" }, () => new Promise(() => undefined));
    await time.advance(3.8 * 60_000);
    expect(only.warnings).toEqual([
      expect.stringContaining(
        "skipped its run scheduled for 2027-01-20T03:01:00Z: the previous run was still in progress",
      ),
      expect.stringContaining("for 2027-01-20T03:02:00Z"),
    ]);
  });

  test("starts no retry without its lock", async () => {
    const { time, host } = world("2027-01-20T02:59:30Z");
    let [attempts, active, most] = [0, 0, 0];
    for (const each of [host(), host()]) {
      await each.schedule({ cron: "0 3 * * *", retries: 10 }, async () => {
        if (++attempts <= 4) {
          if (attempts === 4) each.process.suspend(20_000);
          throw new Error("not yet");
        }
        most = Math.max(most, ++active);
        await time.sleep(60_000);
        active--;
      });
    }
    await time.advance(4 * 60_000);
    expect(most).toBe(1);
  });

  test("can stop itself, and then frees its name", async () => {
    const { time, runs, host } = world("2027-01-20T02:59:30Z");
    const each = host();
    const job = await each.schedule({ cron: "* * * * *" }, () => job.stop());
    await expect(each.schedule({ cron: "* * * * *" })).rejects.toMatchObject({ code: "INVALID_OPTION" });
    await time.advance(2 * 60_000);
    expect(createJobs(each.locker).status()).toEqual([]);
    await each.schedule({ cron: "* * * * *" });
    await time.advance(60_000);
    expect(runs.at(-1)).toBe("01-20T03:02");
  });

  test("shows on every host that the host that ran it died", async () => {
    const { time, host, backends } = world("2027-01-20T02:59:30Z");
    const hosts = [host(), host()];
    let died: Host | undefined;
    for (const each of hosts) {
      await each.schedule({ cron: "0 3 * * *" }, () => {
        died = each;
        each.process.crash();
        return new Promise(() => undefined);
      });
    }
    await time.advance(5 * 60_000);
    const other = hosts.find((each) => each !== died);
    expect(other && createJobs(other.locker).status()).toMatchObject([{ state: "interrupted" }]);
    other?.process.crash();
    for (const backend of backends.slice(0, 2)) backend.restart("lost");
    expect(await time.until(createJobs(host().locker).list(), LIMIT)).toMatchObject([
      { state: "interrupted" },
    ]);
    expect((await time.until(createJobs(host().locker).get("report"), LIMIT))?.state).toBe("interrupted");
  });

  test("costs almost nothing while it waits, and spreads the work over the hosts", async () => {
    let requests = 0;
    const { time, host, backends } = world("2027-01-20T02:50Z", () => requests++);
    expect(backends).toHaveLength(3);
    const ran = new Map<Host, number>();
    const hosts = [host(), host(), host(), host()];
    for (const each of hosts) {
      for (let i = 0; i < 24; i++) {
        await each.schedule(
          { cron: "0 3 * * *" },
          () => void ran.set(each, (ran.get(each) ?? 0) + 1),
          `job-${i}`,
        );
      }
    }
    await time.advance(3 * 60_000);
    requests = 0;
    await time.advance(4 * 60_000);
    // Under three polls and probes a minute on each of three servers, however many jobs there are.
    expect(requests / 4 / hosts.length).toBeLessThanOrEqual(15);
    await time.advance(4 * 60_000);
    expect([...ran.values()].reduce((sum, count) => sum + count, 0)).toBe(24);
    expect(Math.max(...ran.values())).toBeLessThan(14);
  });

  test.each([
    [{ cron: "0 3 31 4 *" }, "it never matches any date"],
    [{ cron: new Date(START) as unknown as string }, "must be a string"],
    [{ cron: "0 3 * * *", timeZone: "" }, "option timeZone must be"],
  ])("is refused if it would never run, or by the zone of each machine: %j", async (options, text) => {
    const refused = world("2027-01-20T02:59Z").host().schedule(options);
    await expect(refused).rejects.toThrow(text);
  });

  test("can be run manually for any date, under its lock", async () => {
    const { time, runs, host } = world("2027-01-20T02:50Z");
    const [here, other] = [host(), host()];
    let isFree: boolean | undefined;
    const job = await here.schedule({ cron: "0 3 * * *" }, async ({ scheduledAt }) => {
      runs.push(text(scheduledAt));
      isFree = (await tryWithDetails(other.locker, "report")).acquired;
      if (runs.length > 1) here.process.suspend(60_000);
      return time.sleep(runs.length > 1 ? 70_000 : 0).then(() => "report");
    });
    await time.until(job.trigger(new Date("2026-03-29T03:00Z")), { limitMs: 10_000 });
    expect([runs, isFree]).toEqual([["03-29T03:00"], false]);
    await expect(time.until(job.trigger(), LIMIT)).rejects.toMatchObject({
      returned: true,
      result: "report",
    });
    for (const wrong of ["2027-01-01" as unknown as Date, new Date(Number.NaN)])
      await expect(time.until(job.trigger(wrong), LIMIT)).rejects.toMatchObject({ code: "INVALID_OPTION" });
  });

  test("no longer counts as failed after a manual rerun", async () => {
    const { time, host } = world("2027-01-20T02:59Z");
    const [here, other] = [host(), host()];
    let isFull = true;
    const write = (): void => {
      if (isFull) throw new Error("no disk");
    };
    const job = await here.schedule({ cron: "0 3 * * *" }, write);
    await other.schedule({ cron: "0 3 * * *" }, write);
    await time.advance(2 * 60_000);
    expect(createJobs(other.locker).status()).toMatchObject([{ state: "failed" }]);
    isFull = false;
    await time.until(job.trigger(), { limitMs: 10_000 });
    await time.advance(10 * 60_000);
    for (const { locker } of [here, other]) {
      const [shown] = createJobs(locker).status();
      expect(shown).toMatchObject({ state: "succeeded", lastRun: { reason: undefined } });
      expect([text(shown?.scheduledAt), text(shown?.nextRunAt)]).toEqual(["01-20T03:00", "01-21T03:00"]);
    }
  });

  test("runs at its time by the clock that a test fakes", async () => {
    vi.useFakeTimers({
      now: Date.parse("2027-01-20T02:59Z"),
      toFake: ["Date", "setTimeout", "clearTimeout"],
    });
    const locker = createLocker({ backends: [memory()] });
    try {
      const ran = vi.fn<ScheduledFunction>();
      await createJobs(locker).schedule("report", { cron: "0 3 * * *" }, ran);
      await vi.advanceTimersByTimeAsync(60_000);
      await vi.waitFor(() => expect(ran).toHaveBeenCalledOnce(), 60_000);
      expect(text(ran.mock.lastCall?.[0].scheduledAt)).toBe("01-20T03:00");
    } finally {
      vi.useRealTimers();
      await locker.close();
    }
  });

  test("is refused by a closed locker", async () => {
    const { time, host } = world("2027-01-20T02:59Z");
    const closed = host();
    await time.until(closed.locker.close(), { limitMs: 10_000 });
    await expect(closed.schedule({ cron: "0 3 * * *" })).rejects.toMatchObject({ code: "CLOSED" });
  });

  test("warns a host whose times are taken by another schedule of the same name", async () => {
    const { time, host } = world("2027-01-20T02:50:30Z");
    const [often, rarely] = [host(), host()];
    await often.schedule({ cron: "*/5 * * * *" });
    await rarely.schedule({ cron: "*/10 * * * *" });
    await time.advance(HOUR / 2);
    expect([...often.warnings, ...rarely.warnings].join()).toContain("has a different schedule on web-");
  });

  test("shows the next time of the new version, although a host with the old version ran it last", async () => {
    const { time, host } = world("2027-01-20T02:50Z");
    const [before, deployed] = [host(), host()];
    await before.schedule({ cron: "0 * * * *" });
    await time.advance(60_000);
    await deployed.schedule({ cron: "0 12 * * *" });
    await time.advance(HOUR / 2);
    const [job] = await time.until(createJobs(deployed.locker).list(), { limitMs: 10_000 });
    expect([text(job?.scheduledAt), text(job?.nextRunAt)]).toEqual(["01-20T03:00", "01-20T12:00"]);
  });

  test.each(["a rollback", "runOnce"])("is caught up again after %s changed its record", async (cause) => {
    const { time, runs, host } = world("2027-01-20T02:58Z");
    const [before, other] = [host(), host()];
    await before.schedule({ cron: "0 3 * * *" });
    await time.advance(cause === "runOnce" ? 120_000 : HOUR);
    if (cause === "runOnce")
      void createJobs(other.locker).runOnce("report", { everyMs: 1 }, () => time.sleep(5_000));
    else await other.schedule({ cron: "0 3 1 * *" });
    await time.advance(60_000);
    other.process.crash();
    await time.advance(cause === "runOnce" ? 60_000 : 26 * HOUR);
    before.process.crash();
    await time.advance((cause === "runOnce" ? 24 : 21.2) * HOUR);
    await host().schedule({ cron: "0 3 * * *" });
    await time.advance(60_000);
    expect(runs.at(-1)).toBe(cause === "runOnce" ? "01-21T03:00" : "01-22T03:00");
  });

  test("keeps its next time alongside runOnce, and reports a time that a rollout does not start", async () => {
    const { time, host } = world("2027-01-20T02:58Z");
    const [before, moved] = [host(), host()];
    await before.schedule({ cron: "0 3 * * *" });
    await time.advance(HOUR / 2);
    void createJobs(moved.locker).runOnce(
      "report",
      { scheduledAt: new Date("2027-01-20T03:10Z") },
      () => undefined,
    );
    await time.advance(1_000);
    expect(text((await time.until(createJobs(moved.locker).list(), LIMIT))[0]?.nextRunAt)).toBe(
      "01-21T03:00",
    );
    await moved.schedule({ cron: "20 3 * * *" });
    await time.advance(60_000);
    expect(moved.warnings).toEqual([
      expect.stringContaining("not catch up on the run scheduled for 2027-01-20T03:20:00Z"),
    ]);
  });

  test("warns once, long before its time, if too few backends answer", async () => {
    const { time, host } = world("2027-01-20T12:00Z", () => expect.unreachable());
    const only = host();
    await only.schedule({ cron: "0 3 * * *" });
    await time.advance(HOUR / 4);
    expect(only.warnings).toEqual([
      ...Array.from({ length: 3 }, () => expect.stringContaining("is not voting")),
      expect.stringMatching(/scheduled jobs are on hold: no quorum: .*not to be reached/),
    ]);
  });

  test("ends its run before a locker that drains is closed", async () => {
    const { time, host } = world("2027-01-20T02:59:55Z");
    const only = host();
    await only.schedule({ cron: "0 3 * * *" }, () => time.sleep(15_000));
    await time.advance(10_000);
    await time.until(only.locker.close({ drainMs: 20_000 }), LIMIT);
    expect(await time.until(createJobs(host().locker).list(), LIMIT)).toMatchObject([{ state: "succeeded" }]);
  });

  // The number decides whether the host registers the job again first, or tries to run it.
  test.each([0, 1, 2, 3, 4, 5])(
    "is skipped when neither servers nor hosts know whether it ran: %i",
    async (others) => {
      const { time, runs, host, backends } = world("2027-01-20T02:58Z");
      for (let i = 0; i < others; i++) host();
      const [first, late] = [host(), host()];
      for (const each of [first, late]) await each.schedule({ cron: "0 3 * * *" });
      await time.advance(115_000);
      late.process.suspend(30_000);
      await time.advance(15_000);
      first.process.crash();
      for (const backend of backends) backend.restart("lost");
      await time.advance(5 * 60_000);
      expect(runs).toEqual(["01-20T03:00"]);
      expect(late.warnings.join()).toMatch(/skipped its run scheduled for 2027-01-20T03:00:00Z/);
    },
  );
});

test("a scheduled job tells when it runs next, until it is stopped", async () => {
  const { time, host } = world("2027-01-20T00:30Z");
  const job = await host().schedule({ cron: "0 * * * *" });
  expect(text(job.nextRunAt)).toBe("01-20T01:00");
  await time.until(job.stop(), LIMIT);
  expect(job.nextRunAt).toBeUndefined();
});

describe("a schedule with a single date", () => {
  const once = { cron: "0 0 3 1 6 * 2027" };

  test("runs at that time, and never again", async () => {
    const { time, runs, host } = world("2027-06-01T02:59Z");
    const worker = host();
    const job = await worker.schedule(once);
    await time.advance(HOUR);
    expect([runs, job.nextRunAt, worker.warnings]).toEqual([["06-01T03:00"], undefined, []]);
  });

  test("is known to be new if the servers are older than that date", async () => {
    const { time, runs, host } = world("2027-06-01T02:50Z");
    const worker = host();
    await time.until(worker.locker.admin.bootstrap(), LIMIT);
    await time.advance(HOUR / 4);
    await worker.schedule(once);
    await time.advance(60_000);
    expect([runs, worker.warnings]).toEqual([[], []]);
  });
});

test("a host takes its schedule back from an aborted rollout before its own next run", async () => {
  const { time, host } = world("2027-06-01T03:30Z");
  const [old, aborted] = [host(), host()];
  await old.schedule({ cron: "0 3 * * *" });
  await time.advance(60_000);
  await aborted.schedule({ cron: "0 4 * * *" });
  await time.advance(60_000);
  aborted.process.crash();
  await time.advance(2 * HOUR);
  expect(text((await time.until(createJobs(old.locker).get("report"), LIMIT))?.nextRunAt)).toBe(
    "06-02T03:00",
  );
});

test("a run is reported as skipped if a later time was claimed first", async () => {
  const { time, runs, host } = world("2027-06-01T02:59Z");
  const [late, other] = [host(), host()];
  await late.schedule({ cron: "0 3 * * *" });
  await time.advance(30_000);
  late.process.stall(120_000);
  await time.advance(100_000);
  await time.until(
    createJobs(other.locker).runOnce(
      "report",
      { scheduledAt: new Date("2027-06-01T03:01Z") },
      () => undefined,
    ),
    LIMIT,
  );
  await time.advance(120_000);
  expect(runs).toEqual([]);
  expect(late.warnings.join()).toContain("skipped its run scheduled for 2027-06-01T03:00:00Z");
});

test("a schedule that was stored while all clocks were ahead still catches up after they are corrected", async () => {
  const { host, aheadMs, time } = await createWorld();
  const runs: string[] = [];
  const scheduleOn = ({ locker }: ReturnType<typeof host>) =>
    createJobs(locker).schedule("job", { cron: "0 12 * * *" }, ({ scheduledAt }) =>
      runs.push(text(scheduledAt)),
    );
  aheadMs.fill(DAY);
  const first = host(DAY);
  await scheduleOn(first);
  await time.advance(MINUTE);
  aheadMs.fill(0);
  first.system.jumpWall(-DAY);
  await time.advance(2 * HOUR);

  first.system.crash();
  await time.advance(2 * HOUR);
  await scheduleOn(host());
  await time.advance(MINUTE);
  expect(runs).toEqual(["01-15T12:00"]);
});

test.for(["stop", "close"] as const)(
  "a schedule doesn't warn after %s, at whichever moment of an outage that comes",
  async (how) => {
    for (let afterMs = 0; afterMs < 16_000; afterMs += 1_000) {
      const { host, time, wait } = await createWorld();
      const { locker, links, warnings } = host();
      for (const link of links) link.hang();
      const job = await createJobs(locker).schedule("job", { cron: "0 12 * * *" }, () => undefined);
      await time.advance(afterMs);

      warnings.length = 0;
      await wait<unknown>(how === "stop" ? job.stop() : locker.close());
      await time.advance(MINUTE);
      // A request that was already sent may still time out, which the locker reports.
      const ofSchedule = warnings.filter((code) => code !== "BACKEND_NOT_VOTING");
      expect(ofSchedule, `after ${afterMs} ms`).toEqual([]);
    }
  },
);

test("a bug in a schedule's background work becomes a warning, and the job still runs", async () => {
  const { time, runs, host } = world("2027-06-01T01:30Z");
  const worker = host();
  using _ = vi.spyOn(JobView.prototype, "syncAndObserve").mockRejectedValueOnce(new TypeError("a bug"));
  await worker.schedule({ cron: "0 3 * * *" });
  await time.advance(2 * HOUR);
  expect([runs, worker.warnings]).toEqual([
    ["06-01T03:00"],
    [expect.stringMatching(/internal error.*a bug/)],
  ]);
});
