/** What a scheduler sends between runs. */
import { describe, expect, test } from "vitest";
import { createLocker } from "../../../../../src/core/api/create-locker.js";
import { memory } from "../../../../../src/backends/memory.js";
import { createMetricsExporter } from "../../../../../src/integrations/prometheus.js";
import { createJobs } from "../../../../../src/jobs/index.js";
import { HOUR, world } from "../../world.js";

const NIGHTLY = { cron: "0 3 * * *" };
const OFF = { pollIntervalMs: 0 };

describe("between runs", () => {
  test.for([
    [undefined, 120],
    [5_000, 120],
    [45_000, 80],
    [600_000, 6],
    [0, 0],
  ] as const)("pollIntervalMs %s makes %i probes an hour", async ([pollIntervalMs, probes]) => {
    let requests = 0;
    const { time, host } = world("2027-01-20T12:00Z", () => requests++);
    await host(0, { pollIntervalMs }).schedule(NIGHTLY);
    await time.advance(61_000);

    requests = 0;
    await time.advance(HOUR);
    // Each of them asks three servers, and the record is read once an hour.
    expect(requests).toBeGreaterThanOrEqual(3 * probes);
    expect(requests).toBeLessThanOrEqual(probes && 3 * probes + 3);
  });

  test("hosts that don't poll stay silent even with metrics, and still run the job", async () => {
    let requests = 0;
    const { time, host, runs } = world("2027-01-20T02:00Z", () => requests++);
    const hosts = [host(0, OFF), host(0, OFF)] as const;
    for (const each of hosts) {
      createMetricsExporter(each.locker);
      await each.schedule(NIGHTLY);
    }
    await time.advance(HOUR + 120_000);

    requests = 0;
    await time.advance(23 * HOUR + 56 * 60_000);
    expect(requests).toBe(0);

    await time.advance(HOUR);
    expect(runs).toEqual(["01-20T03:00", "01-21T03:00"]);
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
    expect(hosts.map(({ locker }) => createJobs(locker).status()[0]?.succeededAt)).toEqual([
      expect.any(Date),
      expect.any(Date),
    ]);
  });

  test.for([-1, 500, 1.5, Infinity])("rejects pollIntervalMs %s", (pollIntervalMs) => {
    expect(() => createJobs(createLocker({ backends: [memory()] }), { pollIntervalMs })).toThrow(
      /pollIntervalMs.*or 0 to turn/,
    );
  });
});
