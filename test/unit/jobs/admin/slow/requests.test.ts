/** Running a job on request, and pausing it for a while. `simulation/slow/requests.test.ts` adds the faults. */
import { describe, expect, test, vi } from "vitest";
import { QuorumLocker } from "../../../../../src/api/quorum-locker.js";
import { JobLocks } from "../../../../../src/jobs/run/job-locks.js";
import { startManualRun } from "../../../../../src/jobs/run/run-tracker.js";
import type { HeldLease } from "../../../../../src/locker/hold/held-lease.js";
import { BackendError, createLocker, type Backend, type ScheduledRun } from "../../../../../src/index.js";
import type { RequestRunOptions } from "../../../../../src/admin/index.js";
import { changed } from "../../../../tools/vitest/changed.js";
import { HOUR, LIMIT, START, text, world, type Host } from "../../world.js";
import { createWorld, MINUTE } from "../../run/ways.js";

const HOURLY = { cron: "0 * * * *" };
const at = (time: string): Date => new Date(`2027-01-20T${time}Z`);

/** An hourly job on two hosts, which fails for the times in `failing`. It starts at 00:30. */
async function hourlyJob(failing: string[], options: Parameters<ReturnType<typeof world>["host"]>[1] = {}) {
  const { time, host, backends } = world("2027-01-20T00:30Z");
  const periods: string[] = [];
  const work = ({ scheduledAt, previousRunAt }: ScheduledRun): void => {
    periods.push(`${text(previousRunAt).slice(-5)}..${text(scheduledAt).slice(-5)}`);
    if (failing.includes(text(scheduledAt).slice(-5))) throw new Error("the warehouse is down");
  };
  const hosts = [host(0, options), host(0, options)] as const;
  const job = await hosts[0].schedule(HOURLY, work);
  await hosts[1].schedule(HOURLY, work);

  const { locker } = host();
  const until = <T>(promise: Promise<T>): Promise<T> => time.until(promise, LIMIT);
  const request = (asked?: RequestRunOptions) => until(locker.admin.requestRun("report", asked));
  const report = () => until(locker.admin.job("report"));
  return { time, host, hosts, backends, job, locker, periods, until, request, report };
}

describe("requestRun", () => {
  test("repeats a failed run with the same inputs, and records who asked", async () => {
    const failing = ["02:00"];
    const { time, periods, request, report, locker, until } = await hourlyJob(failing);
    await time.advance(2 * HOUR);
    expect(await until(locker.admin.planRun("report"))).toMatchObject({
      scheduledAt: at("02:00"),
      repeats: { outcome: "failed" },
      hasSucceeded: false,
    });

    expect(await request()).toMatchObject({
      outcome: "failed",
      reason: expect.stringContaining("warehouse"),
    });
    failing.length = 0;
    const run = await request({ requestedBy: "alice" });
    expect(run).toMatchObject({ outcome: "succeeded", repeatOf: at("02:00"), requestedBy: "alice" });
    expect(await report()).toMatchObject({ problems: [], runs: [run, {}, { outcome: "failed" }, {}] });

    await time.advance(HOUR);
    expect(periods).toEqual(["never..01:00", ...Array(3).fill("01:00..02:00"), "02:00..03:00"]);
  });

  test("starts a manual run after a success, from which the next run continues", async () => {
    const { time, periods, request } = await hourlyJob([]);
    await time.advance(HOUR);
    expect(await request()).toMatchObject({ outcome: "succeeded", repeatOf: undefined });
    await time.advance(HOUR);
    expect(periods).toEqual(["never..01:00", "01:00..01:30", "01:30..02:00"]);
  });

  test("waits for the result of a run that takes ten minutes", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    await host().schedule(HOURLY, () => time.sleep(600_000));
    await time.advance(60_000);
    const result = host().locker.admin.requestRun("report");
    expect(await time.until(result, { limitMs: HOUR })).toMatchObject({ outcome: "succeeded" });
  });

  test("doesn't deny a run that has left the history while its sender was frozen", async () => {
    const { time, host, periods } = await hourlyJob([]);
    await time.advance(60_000);
    const operator = host();
    const result = operator.locker.admin.requestRun("report").catch((error: unknown) => error);
    await time.advance(1_000);
    expect(periods).toEqual([]);
    operator.process.suspend(12 * HOUR);
    await time.advance(12 * HOUR);

    expect(periods[0]).toBe("never..00:31");
    expect(await time.until(result, LIMIT)).toMatchObject({ reason: "unknown" });
  });

  test("doesn't deny a run whose record was lost while its sender was frozen", async () => {
    const { time, host, hosts, backends, periods, until } = await hourlyJob([]);
    await time.advance(60_000);
    const operator = host();
    const result = operator.locker.admin.requestRun("report").catch((error: unknown) => error);
    await time.advance(1_000);
    operator.process.suspend(120_000);
    await time.advance(60_000);
    expect(periods).toEqual(["never..00:31"]);

    // A running host would restore the record.
    await until(Promise.all(hosts.map(({ locker }) => locker.close())));
    for (const backend of backends) backend.restart("lost");
    expect(await until(result)).toMatchObject({ reason: "unknown" });
  });

  test("repeats a manual run that failed", async () => {
    const { time, periods, request } = await hourlyJob(["01:30"]);
    await time.advance(HOUR);
    await request();
    await time.advance(600_000);
    await request();
    expect(periods.slice(1)).toEqual(["01:00..01:30", "01:00..01:30"]);
  });

  test("repeats a success only by force, and that doesn't hide a later failure or rewind the next run", async () => {
    const { time, periods, request, report } = await hourlyJob(["03:00"]);
    await time.advance(3 * HOUR);
    await expect(request({ scheduledAt: at("01:00") })).rejects.toMatchObject({
      reason: "already-succeeded",
    });
    await request({ scheduledAt: at("01:00"), force: true });
    expect((await report())?.problems).toEqual(["failed"]);
    await time.advance(HOUR);
    expect(periods.slice(3)).toEqual(["never..01:00", "02:00..04:00"]);
  });

  test("repeats a skipped run, which no host starts afterwards", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    const [first, operator, second] = [host(), host(), host()];
    const runs: string[] = [];
    await first.schedule(HOURLY, () => undefined);
    await time.advance(60_000);
    first.process.crash();
    await time.advance(HOUR);
    await time.until(operator.locker.admin.pauseJob("report"), LIMIT);
    await second.schedule(HOURLY, ({ scheduledAt }) => void runs.push(text(scheduledAt)));
    expect((await time.until(operator.locker.admin.planRun("report"), LIMIT)).repeats?.outcome).toBe(
      "skipped",
    );

    await time.until(operator.locker.admin.requestRun("report"), LIMIT);
    await time.until(operator.locker.admin.resumeJob("report"), LIMIT);
    const late = operator.locker.runOnce("report", { scheduledAt: at("01:00") }, () => runs.push("again"));
    expect(await time.until(late, LIMIT)).toMatchObject({ ran: false });
    expect(runs).toEqual(["01-20T01:00"]);
    expect((await time.until(operator.locker.admin.job("report"), LIMIT))?.problems).toEqual([]);
  });

  test("reports the result of a long run of a frequent job", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    await host().schedule({ cron: "*/2 * * * * *" }, ({ scheduledAt }) =>
      time.sleep(+scheduledAt % 2_000 && 60_000),
    );
    await time.advance(20_900);
    expect(await time.until(host().locker.admin.requestRun("report"), LIMIT)).toMatchObject({
      outcome: "succeeded",
    });
  });

  test("reports a run whose host dies, or that times out", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    const [worker, { locker }] = [host(), host()];
    await worker.schedule({ ...HOURLY, timeoutMs: 1_000 }, () => time.sleep(2_000), "slow");
    await worker.schedule(HOURLY, () => (worker.process.crash(), worker.process.awake()));
    await time.advance(10_000);
    expect(await time.until(locker.admin.requestRun("slow"), LIMIT)).toMatchObject({ outcome: "timed-out" });
    expect(await time.until(locker.admin.requestRun("report"), LIMIT)).toMatchObject({
      outcome: "interrupted",
    });
  });

  test("is left to other hosts by one whose earlier run is hanging without its lock", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    const { locker } = host();
    let calls = 0;
    await host().schedule(HOURLY, () => ++calls === 1 && time.sleep(HOUR));
    await time.advance(60_000);
    locker.admin.requestRun("report").catch(() => undefined);
    await time.advance(60_000);
    await time.until(locker.admin.forceRelease("report"), LIMIT);
    await time.advance(60_000);
    await expect(time.until(locker.admin.requestRun("report"), LIMIT)).rejects.toThrow(
      "an interrupted run that is still going",
    );
    expect(calls).toBe(1);

    await host().schedule(HOURLY);
    expect(await time.until(locker.admin.requestRun("report"), LIMIT)).toMatchObject({
      outcome: "succeeded",
    });
  });

  test("doesn't repeat an old failure whose repair has left the history", async () => {
    const failing = ["01:00"];
    const { time, request } = await hourlyJob(failing);
    await time.advance(HOUR);
    failing.length = 0;
    await request();
    await time.advance(11 * HOUR);
    await expect(request({ scheduledAt: at("01:00") })).rejects.toMatchObject({ reason: "not-found" });
  });

  test("works on backends that have only just started", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    await host(900).schedule(HOURLY);
    await time.advance(1_200);
    const run = await time.until(host(-900).locker.admin.requestRun("report"), LIMIT);
    expect(run.outcome).toBe("succeeded");
  });

  test("lets one of two simultaneous requests through", async () => {
    const { time, host, periods, until } = await hourlyJob([]);
    await time.advance(60_000);
    const results = await until(
      Promise.allSettled([host(), host()].map(({ locker }) => locker.admin.requestRun("report"))),
    );
    await time.advance(60_000);
    expect(results.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
    expect(periods).toHaveLength(1);
  });

  test.for<[string, number, (hosts: readonly Host[]) => void, RegExp]>([
    [
      "no host is alive",
      10_000,
      (hosts) => hosts.forEach(({ process }) => process.crash()),
      /No host .* alive.* web-/,
    ],
    ["polling is off", 0, () => undefined, /polling is off on web-.*QUORUM_LOCK_JOB_POLL_INTERVAL/],
    ["polls are rare", 600_000, () => undefined, /every 600 s; use a longer --wait/],
    [
      "the lock is held",
      10_000,
      ([first]) => void first?.locker.acquire("report", { keepAlive: true }),
      /lock is held/,
    ],
  ])("says that %s, and the request never fires", async ([, jobPollIntervalMs, disturb, why]) => {
    const { time, hosts, host, periods, request } = await hourlyJob([], { jobPollIntervalMs });
    await time.advance(60_000);
    disturb(hosts);
    await expect(request()).rejects.toMatchObject({ reason: "no-host", message: expect.stringMatching(why) });
    await host().schedule(HOURLY, () => periods.push("late"));
    await time.advance(15 * 60_000);
    expect(periods).toEqual([]);
  });

  test("refuses a second request while the first is waiting for a host", async () => {
    const { time, host, request } = await hourlyJob([], { jobPollIntervalMs: 0 });
    await time.advance(60_000);
    host()
      .locker.admin.requestRun("report", { requestedBy: "alice" })
      .catch(() => undefined);
    await time.advance(1_000);
    await expect(request()).rejects.toMatchObject({
      reason: "busy",
      message: expect.stringMatching(/alice/),
    });
  });

  test("starts nothing if its signal aborts before a host has polled", async () => {
    const { time, locker, periods, until } = await hourlyJob([]);
    await time.advance(60_000);
    const stop = new AbortController();
    const result = locker.admin.requestRun("report", { signal: stop.signal });
    await time.advance(1_000);
    stop.abort();
    await expect(until(result)).rejects.toThrow(/cancelled/);
    await time.advance(120_000);
    expect(periods).toEqual([]);
  });

  test("rejects at once if the backends refuse its writes, and starts nothing later", async () => {
    const { time, hosts, backends, periods, until } = await hourlyJob([]);
    await time.advance(60_000);
    const denied = new BackendError("BACKEND_NO_PERMISSION", { backend: "db", detail: "read-only" });
    const readOnly = backends.map((backend) =>
      changed<Backend>(backend, {
        open: (deployment) => changed(backend.open(deployment), { swapJob: () => Promise.reject(denied) }),
      }),
    );
    const { admin } = createLocker({ backends: readOnly, system: hosts[0].process });
    await expect(until(admin.requestRun("report"))).rejects.toMatchObject({ code: "BACKEND_NO_PERMISSION" });
    // A request that is already cancelled isn't even written.
    await expect(until(admin.requestRun("report", { signal: AbortSignal.abort() }))).rejects.toThrow(
      /cancelled/,
    );
    await time.advance(120_000);
    expect(periods).toEqual([]);
  });

  test("refuses what it can't run", async () => {
    const { time, host, locker, until, request } = await hourlyJob([]);
    await host().schedule({ cron: "29 1 * * *" }, () => time.sleep(HOUR), "long");
    await time.advance(HOUR);
    await until(locker.runOnce("external", { everyMs: HOUR }, () => undefined));

    const requestOf = (name: string) => until(locker.admin.requestRun(name));
    await expect(requestOf("typo")).rejects.toMatchObject({
      code: "RUN_REQUEST_FAILED",
      reason: "not-found",
    });
    await expect(requestOf("long")).rejects.toMatchObject({
      reason: "busy",
      message: expect.stringMatching(/running on web-4/),
    });
    await expect(requestOf("external")).rejects.toThrow("quorum-lock run --key external -- COMMAND");
    await expect(request({ scheduledAt: at("00:00") })).rejects.toThrow(
      /no run for .* which has 2027-01-20T01:00:00Z/,
    );
    for (const wrong of [
      { waitMs: 0 },
      { scheduledAt: "1" },
      { force: 1 },
      { requestedBy: "a\nb" },
      { at: 1 },
    ]) {
      await expect(request(wrong as RequestRunOptions)).rejects.toMatchObject({ code: "INVALID_OPTION" });
    }
    expect((await until(locker.admin.jobs())).map(({ name }) => name)).toEqual([
      "external",
      "long",
      "report",
    ]);
  });

  test("costs the same while nobody asks, however many jobs there are", async () => {
    const requestsWith = async (jobs: number): Promise<number> => {
      let requests = 0;
      const { time, host } = world("2027-01-20T12:00Z", () => requests++);
      const worker = host();
      for (let i = 0; i < jobs; i++) await worker.schedule({ cron: "0 3 * * *" }, undefined, `job-${i}`);
      await time.advance(10_000);
      await time.until(host().locker.admin.requestRun("job-0"), LIMIT);
      await time.advance(60_000);
      requests = 0;
      await time.advance(600_000);
      return requests;
    };
    expect(await requestsWith(200)).toBe(await requestsWith(1));
  });
});

describe("the sender of a request", () => {
  /** A job that never runs by itself, and takes ten seconds. */
  async function idleJob() {
    const stage = await createWorld();
    const [worker, sender] = [stage.host(), stage.host()];
    const starts: number[] = [];
    const job = await worker.locker.schedule(
      "job",
      { cron: "0 0 1 1 *" },
      ({ attempt }) => (starts.push(attempt), stage.time.sleep(10_000)),
    );
    await stage.time.advance(MINUTE);
    const request = (options?: RequestRunOptions) => sender.locker.admin.requestRun("job", options);
    return { ...stage, job, worker, sender, starts, request };
  }

  test("doesn't deny a run if it loses the backends before the start", async () => {
    const { worker, sender, starts, request, error } = await idleJob();
    worker.at("read", 1, () => sender.outage(HOUR));
    expect((await error(request())).message).toMatch(/may have started, but there is no quorum/);
    expect(starts).toHaveLength(1);
  });

  test("stops waiting for the result if it loses the backends during the run", async () => {
    const { sender, request, error } = await idleJob();
    const { message } = await error(request({ onStart: () => sender.outage(HOUR) }));
    expect(message).toMatch(/has started on web-2, but the backends don't show its result/);
  });

  test("is told why a host withdrew the run", async () => {
    const { worker, sender, starts, request, error } = await idleJob();
    worker.at("claim", 1, () => (worker.system.suspend(MINUTE), sender.system.suspend(2 * MINUTE)));
    expect((await error(request())).message).toMatch(/was not started: on web-2, the request expired/);
    expect(starts).toEqual([]);
  });

  test("is told of a quarantine if no host takes the request", async () => {
    const { worker, memoryBackends, request, error } = await idleJob();
    worker.system.crash();
    memoryBackends[0]?.restart("kept");
    expect((await error(request({ waitMs: 11_000 }))).message).toMatch(/a backend is quarantined/);
  });

  test.for([
    ["keep restarting", /the backends keep losing data/],
    ["restart and then stop responding", /b1/],
  ] as const)("asks for nothing if the backends %s", async ([how, message]) => {
    const { sender, memoryBackends, starts, request, error, time } = await idleJob();
    void (async () => {
      for (let i = 0; i < 20; i++) {
        for (const backend of memoryBackends) backend.restart("kept");
        await time.sleep(1_000);
        if (how !== "keep restarting") return sender.outage(HOUR);
      }
    })();
    expect((await error(request({ waitMs: 5_000 }))).message).toMatch(message);
    await time.advance(2 * MINUTE);
    expect(starts).toEqual([]);
  });

  test("is told that the lock is held if the host stops while it waits for that lock", async () => {
    const { worker, sender, job, starts, request, error, wait, time } = await idleJob();
    await wait(sender.locker.acquire("job"));
    const requesting = request();
    await time.advance(15_000);
    await wait(job.stop());
    expect((await error(requesting)).message).toMatch(/its lock is held/);
    expect([starts, worker.warnings]).toEqual([[], []]);
  });

  test("can't repeat a run by quorum-lock run, which has no scheduled time, or hide its failure", async () => {
    const { sender, job, admin, request, error, wait, time } = await idleJob();
    await wait(job.trigger(new Date(START)));
    const failByHand = async (lease: HeldLease): Promise<void> => {
      const tracker = await startManualRun(QuorumLocker.jobContextOf(sender.locker).core, lease);
      tracker?.noteFailure(new Error("exit 1"), { willRetry: false });
      await tracker?.recordFailure(undefined);
      await lease.release();
    };
    await wait(failByHand((await wait(sender.locker.acquire("job"))) as HeldLease));
    await time.advance(MINUTE);

    expect((await error(request({ scheduledAt: at("00:00") }))).message).toMatch(/which has [^,]+$/);
    await wait(request({ scheduledAt: new Date(START), force: true }));
    expect((await wait(admin.job("job")))?.problems).toEqual(["failed"]);
  });

  test("finds the reason in the host's log if taking the lock has thrown an error", async () => {
    const { worker, request, error } = await idleJob();
    using _ = vi.spyOn(JobLocks.prototype, "acquire").mockRejectedValue(new Error("wrong settings"));
    await error(request({ requestedBy: "alice" }));
    expect(worker.messages[0]).toMatch(/could not start the run that alice requested.*wrong settings/);
  });

  test("is told that the job has no run to repeat", async () => {
    const { request, error } = await idleJob();
    expect((await error(request({ scheduledAt: at("00:00") }))).message).toMatch(/history, which is empty/);
  });

  test("is given a command that is safe to paste for a job that cron starts", async () => {
    const { worker, admin, wait, error } = await idleJob();
    await wait(worker.locker.runOnce("a; b", { cron: "* * * * *" }, () => undefined));
    expect((await error(admin.requestRun("a; b"))).message).toMatch(
      /started by cron, .* --key NAME -- COMMAND/,
    );
  });
});

describe("previousRunAt", () => {
  test("stays at the last success through more failures than the history holds", async () => {
    const failing = Array.from({ length: 12 }, (_, i) => `${`${i + 2}`.padStart(2, "0")}:00`);
    const { time, periods, job, until } = await hourlyJob(failing);
    await time.advance(13 * HOUR);
    // This replaces the record's last success.
    await until(job.trigger(at("00:00")));
    await time.advance(2 * HOUR);
    expect(periods.slice(-2)).toEqual(["01:00..14:00", "14:00..15:00"]);
  });

  test("ignores a run that returned early because it had lost its lock", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    const previous: string[] = [];
    await host().schedule(HOURLY, async ({ previousRunAt, signal }) => {
      previous.push(text(previousRunAt));
      for (let i = 0; i < 100 && !signal.aborted; i++) await time.sleep(3_000);
    });
    await time.advance(1.5 * HOUR + 20_000);
    await time.until(host().locker.admin.forceRelease("report"), LIMIT);
    await time.advance(HOUR);
    expect(previous).toEqual(["never", "01-20T01:00", "01-20T01:00"]);
  });

  test("ignores a manual run for a time that had not come yet", async () => {
    const { time, periods, job, until } = await hourlyJob([]);
    await time.advance(HOUR);
    await until(job.trigger(at("01:45")));
    await time.advance(HOUR);
    expect(periods.at(-1)).toBe("01:00..02:00");
  });
});

describe("a retry", () => {
  test("follows although the job was triggered for that time beforehand", async () => {
    const { time, host } = world("2027-01-20T00:30Z");
    const [first, attempts] = [host(), [] as number[]];
    const work = ({ attempt }: ScheduledRun): unknown =>
      attempts.push(attempt) === 2 && (first.process.crash(), first.process.awake());
    const job = await first.schedule({ ...HOURLY, retries: 1 }, work);
    await time.advance(60_000);
    await time.until(job.trigger(at("01:00")), LIMIT);
    await time.advance(HOUR / 2);
    await host().schedule({ ...HOURLY, retries: 1 }, work);
    await time.advance(60_000);
    expect(attempts).toEqual([1, 1, 2]);
  });

  test("that succeeds while a request for its run is waiting for a host is not repeated", async () => {
    const { time, host } = world("2027-01-20T00:59Z");
    const attempts: number[] = [];
    const options = { ...HOURLY, retries: 1, retryDelayMs: 5_000 };
    await host().schedule(options, ({ attempt }) => {
      if (attempts.push(attempt) === 1) throw new Error("the warehouse is down");
    });
    while (attempts.length === 0) await time.advance(1_000);
    await time.advance(1_000);

    const result = host().locker.admin.requestRun("report");
    await expect(time.until(result, LIMIT)).rejects.toMatchObject({ reason: "already-succeeded" });
    await time.advance(120_000);
    expect(attempts).toEqual([1, 2]);
  });

  test("doesn't follow once an operator has repeated the run", async () => {
    const { time, host } = world("2027-01-20T00:59Z");
    const [first, second] = [host(), host()];
    const attempts: number[] = [];
    const work = ({ attempt }: ScheduledRun): void => {
      attempts.push(attempt);
      if (attempts.length === 1) first.process.crash();
    };
    await first.schedule({ ...HOURLY, retries: 3 }, work);
    await time.advance(120_000);
    await time.until(second.locker.admin.pauseJob("report"), LIMIT);
    await second.schedule({ ...HOURLY, retries: 3 }, work);
    await time.until(second.locker.admin.requestRun("report"), LIMIT);
    await time.until(second.locker.admin.resumeJob("report"), LIMIT);
    await time.advance(HOUR / 2);
    expect(attempts).toEqual([1, 1]);
  });
});

describe("a pause with an end", () => {
  test.for([10_000, 0])(
    "ends by itself, without catching up, with jobPollIntervalMs %i",
    async (jobPollIntervalMs) => {
      const { time, hosts, locker, until, report, periods } = await hourlyJob([], { jobPollIntervalMs });
      await time.advance(60_000);
      await until(locker.admin.pauseJob("report", { forMs: 2 * HOUR, reason: "migration" }));
      await time.advance(HOUR);
      expect(await report()).toMatchObject({ pausedUntil: at("02:31"), pauseReason: "migration" });

      await time.advance(HOUR + 600_000);
      const resumed = { pausedAt: undefined, problems: [], nextRunAt: at("03:00") };
      expect([await report(), hosts[0].locker.status().jobs[0]]).toMatchObject([resumed, resumed]);
      await time.advance(HOUR);
      expect(periods).toEqual(["never..03:00"]);
    },
  );

  test("is not overdue afterwards if its hosts were stopped for it", async () => {
    const { time, hosts, locker, until, report } = await hourlyJob([]);
    await time.advance(60_000);
    await until(locker.admin.pauseJob("report", { forMs: 2 * HOUR }));
    for (const { process } of hosts) process.crash();
    await time.advance(2 * HOUR + 600_000);
    expect(await report()).toMatchObject({ problems: [], nextRunAt: at("03:00") });
    await until(locker.admin.pauseJob("report"));
    expect(await report()).toMatchObject({ problems: [], runs: [] });
  });

  test("outlasts a jump of one host's clock", async () => {
    const { time, hosts, locker, until, periods } = await hourlyJob([]);
    await time.advance(60_000);
    await until(locker.admin.pauseJob("report", { forMs: 6 * HOUR }));
    await time.advance(1_865_000);
    hosts[0].process.jumpWall(8 * HOUR);
    await time.advance(40_000);
    hosts[0].process.jumpWall(-8 * HOUR);
    await time.advance(6 * HOUR);
    expect(periods).toEqual(["never..07:00"]);
  });

  test("becomes permanent if the job is paused again without one, and keeps its reason", async () => {
    const { time, locker, until, report, periods } = await hourlyJob([]);
    await time.advance(60_000);
    await until(locker.admin.pauseJob("report", { forMs: 600_000, reason: "migration" }));
    await time.advance(60_000);
    await until(locker.admin.pauseJob("report"));
    await time.advance(2 * HOUR);
    expect(await report()).toMatchObject({
      pausedAt: at("00:31"),
      pausedUntil: undefined,
      pauseReason: "migration",
    });
    expect(periods).toEqual([]);
  });

  test.for([{ forMs: 5 }, { forMs: 41 * 24 * HOUR }, { reason: "" }, { until: 1 }])(
    "rejects %j",
    async (options) => {
      const { locker } = world("2027-01-20T00:30Z").host();
      await expect(locker.admin.pauseJob("report", options as object)).rejects.toMatchObject({
        code: "INVALID_OPTION",
      });
    },
  );
});

test.for([
  [3_000, { ran: true }],
  [8_000, { ran: false, reason: "clock-ahead" }],
] as const)("runOnce on a host that knows that its clock is %i ms ahead", async ([aheadMs, expected]) => {
  const { time, host } = world("2027-01-20T00:50Z");
  const { locker } = host(aheadMs);
  await time.until(
    locker.runOnce("other", { everyMs: 1_000 }, () => undefined),
    LIMIT,
  );
  await time.advance(600_000 - aheadMs - time.trueMs());
  const scheduledAt = new Date("2027-01-20T01:00Z");
  const running = locker.runOnce("report", { scheduledAt, waitMs: 4_000 }, () => undefined);
  expect(await time.until(running, LIMIT)).toMatchObject(expected);
});
