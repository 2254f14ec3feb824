/** What a scheduler sends between runs, and what it may still write back if that is little or nothing. */
import { describe, expect, test } from "vitest";
import { createLocker } from "../../../../src/api/create-locker.js";
import { memory } from "../../../../src/backends/memory.js";
import { createMetricsExporter } from "../../../../src/prometheus.js";
import { HOUR, LIMIT, world } from "../world.js";

const NIGHTLY = { cron: "0 3 * * *" };
const OFF = { jobPollIntervalMs: 0 };

describe("between runs", () => {
  test.for([
    [undefined, 360, 120],
    [5_000, 720, 120],
    [45_000, 80, 80],
    [600_000, 6, 6],
    [0, 0, 0],
  ] as const)(
    "jobPollIntervalMs %s makes %i polls and %i probes an hour",
    async ([jobPollIntervalMs, polls, probes]) => {
      let requests = 0;
      const { time, host } = world("2027-01-20T12:00Z", () => requests++);
      await host(0, { jobPollIntervalMs }).schedule(NIGHTLY);
      await time.advance(61_000);

      requests = 0;
      await time.advance(HOUR);
      // Each of them asks three servers, and the record is read once an hour.
      expect(requests).toBeGreaterThanOrEqual(3 * (polls + probes));
      expect(requests).toBeLessThanOrEqual(polls && 3 * (polls + probes) + 3);
    },
  );

  test("hosts that don't poll stay silent even with metrics and a pause, and still run the job", async () => {
    let requests = 0;
    const { time, host, runs } = world("2027-01-20T02:00Z", () => requests++);
    const hosts = [host(0, OFF), host(0, OFF)] as const;
    for (const each of hosts) {
      createMetricsExporter(each.locker);
      await each.schedule(NIGHTLY);
    }
    await time.advance(HOUR + 60_000);
    await time.until(hosts[0].locker.admin.pauseJob("report"), LIMIT);
    await time.advance(60_000);

    requests = 0;
    await time.advance(23 * HOUR + 56 * 60_000);
    expect(requests).toBe(0);

    await time.advance(HOUR);
    expect(runs).toEqual(["01-20T03:00"]);
  });

  test("a host that doesn't poll retries the run of a host that has died", async () => {
    const { time, host } = world("2027-01-20T02:58Z");
    const attempts: number[] = [];
    for (const each of [host(0, OFF), host(0, OFF)]) {
      await each.schedule({ ...NIGHTLY, retries: 1 }, async ({ attempt }) => {
        attempts.push(attempt);
        await time.sleep(2 * HOUR);
        if (attempt === 1) each.process.crash();
        await each.process.awake();
      });
    }
    await time.advance(2 * HOUR + 4 * 60_000);
    expect(attempts).toEqual([1, 2]);
  });

  test("a host that doesn't poll sees another host's run end", async () => {
    const { time, host } = world("2027-01-20T02:58Z");
    const hosts = [host(0, OFF), host(0, OFF)];
    for (const each of hosts) await each.schedule(NIGHTLY, () => time.sleep(300_000));
    await time.advance(8 * 60_000);
    expect(hosts.map(({ locker }) => locker.status().jobs[0]?.succeededAt)).toEqual([
      expect.any(Date),
      expect.any(Date),
    ]);
  });

  test.for([-1, 500, 1.5, Infinity])("rejects jobPollIntervalMs %s", (jobPollIntervalMs) => {
    expect(() => createLocker({ backends: [memory()], jobPollIntervalMs })).toThrow(
      /jobPollIntervalMs.*or 0 to turn/,
    );
  });
});

describe("a pause that was resumed before the servers lost their data", () => {
  test.for([0, HOUR])(
    "is not written back by a host with jobPollIntervalMs %i",
    async (jobPollIntervalMs) => {
      const { time, host, runs, backends } = world("2027-01-20T02:30Z");
      const [worker, operator] = [host(0, { jobPollIntervalMs }), host()];
      await worker.schedule(NIGHTLY);
      await time.advance(60_000);
      await time.until(operator.locker.admin.pauseJob("report"), LIMIT);
      await time.advance(HOUR / 2);
      expect(worker.locker.status().jobs[0]?.pausedAt).toBeDefined();

      await time.until(operator.locker.admin.resumeJob("report"), LIMIT);
      for (const backend of backends) backend.restart("lost");
      await time.advance(24 * HOUR);
      expect(runs).toEqual(["01-21T03:00"]);
      expect(worker.warnings.filter((text) => text.includes("is no longer paused"))).toHaveLength(1);
    },
  );

  test("is not written back by a manual run that starts afterwards", async () => {
    const { time, host, backends } = world("2027-01-20T12:00Z");
    const [worker, operator] = [host(0, OFF), host()];
    const job = await worker.schedule(NIGHTLY);
    await time.advance(60_000);
    await time.until(worker.locker.admin.pauseJob("report"), LIMIT);
    await time.advance(60_000);

    await time.until(operator.locker.admin.resumeJob("report"), LIMIT);
    for (const backend of backends) backend.restart("lost");
    await time.until(operator.locker.admin.bootstrap(), LIMIT);
    await time.until(job.trigger(), LIMIT);
    await time.advance(60_000);
    expect(await time.until(operator.locker.admin.job("report"), LIMIT)).toMatchObject({
      pausedAt: undefined,
    });
  });

  test("is not written back at the end of a run that began during the pause", async () => {
    const { time, host, backends } = world("2027-01-20T12:00Z");
    const [worker, operator] = [host(), host()];
    const job = await worker.schedule(NIGHTLY, () => time.sleep(600_000));
    await time.advance(60_000);
    await time.until(operator.locker.admin.pauseJob("report"), LIMIT);
    job.trigger().catch(() => undefined);
    await time.advance(1_000);
    void job.stop();

    await time.until(operator.locker.admin.resumeJob("report"), LIMIT);
    for (const backend of backends) backend.restart("lost");
    await time.advance(700_000);
    expect(await time.until(operator.locker.admin.job("report"), LIMIT)).toMatchObject({
      pausedAt: undefined,
    });
  });
});
