/** Job records expire, and that never repeats a run. */
import { describe, expect, test } from "vitest";
import type { MemoryBackend } from "../../../../src/backends/memory.js";
import { faulty } from "../../../../src/testing/index.js";
import { createJobs } from "../../../../src/jobs/index.js";
import { readJob } from "../../../../src/testing/conformance/one-record.js";
import { deploymentOf } from "../../../tools/kit.js";
import { HOUR, LIMIT, world } from "../world.js";

const DAY = 24 * HOUR;
const NOW = "2027-01-20T03:00Z";
const scheduledAt = new Date(NOW);
const OFF = { pollIntervalMs: 0 };

/** The number of servers that have a record of the job. */
async function copiesOn(backends: readonly MemoryBackend[]): Promise<number> {
  const deployment = deploymentOf({ maxValidityMs: 30_000, clockSkewMs: 1_000 });
  const reads = backends.map((backend) =>
    readJob(backend.open(deployment), "report", { mayLockForMs: undefined }),
  );
  return (await Promise.all(reads)).filter(({ job }) => job !== undefined).length;
}

function setUp() {
  const made = world(NOW);
  const { locker, process, schedule } = made.host(0, OFF);
  const done = <T>(call: Promise<T>): Promise<T> => made.time.until(call, LIMIT);
  const run = (options: object = { scheduledAt }) =>
    createJobs(locker).runOnce("report", options, () => made.runs.push("ran"));
  return { ...made, locker, process, schedule, done, run };
}

describe("the record of a job that is not scheduled", () => {
  test.for(["kept", "forgotten"])(
    "stops a repeat for the whole look-back, and then expires: %s",
    async (how) => {
      const { time, backends, locker, done, run } = setUp();
      await done(run());
      if (how === "forgotten") await done(createJobs(locker).forget("report"));

      await time.advance(40 * DAY - 60_000);
      expect(await done(run())).toMatchObject({ ran: false, lastRunAt: scheduledAt });
      await time.advance(DAY + HOUR);
      expect(await copiesOn(backends)).toBe(0);
      expect(await done(createJobs(locker).list())).toEqual([]);
    },
  );

  test("stops a repeat by a call that is suspended for any time near the end of the look-back", async () => {
    for (const suspendedMs of [HOUR, 11 * HOUR, 13 * HOUR, 2 * DAY]) {
      const { time, runs, host, process, done, run } = setUp();
      await done(run());
      await time.advance(40 * DAY - 60_000);

      // The call must not read the record before it is suspended.
      await done(host().locker.acquire("report", { keepAlive: false }));
      const late = run({ scheduledAt, waitMs: 20 * DAY });
      process.suspend(suspendedMs);
      await time.advance(suspendedMs);
      expect(await done(late)).toMatchObject({ ran: false });
      expect(runs).toHaveLength(1);
    }
  });

  test("isn't kept alive by servers that restart every month", async () => {
    const { time, backends, host, done, run } = setUp();
    await done(run());
    for (let month = 0; month < 4; month++) {
      await time.advance(30 * DAY);
      backends[month % 3]?.restart("lost");
      await done(host().locker.withLock("other", () => time.sleep(60_000)));
      if (month === 0) expect(await copiesOn(backends)).toBe(3);
    }
    expect(await copiesOn(backends)).toBe(0);
  });
});

describe("the record of a job", () => {
  test("stays while it is scheduled, so a yearly run can be retried months later", async () => {
    const { time, host, schedule, process } = setUp();
    const yearly = { cron: "5 3 20 1 *", retries: 1 };
    await schedule(yearly, () => (process.crash(), process.awake()));
    await time.advance(100 * DAY);

    const attempts: number[] = [];
    await host().schedule(yearly, ({ attempt }) => attempts.push(attempt));
    await time.advance(120_000);
    expect(attempts).toEqual([2]);
  });
});

describe("a server that was down while a job was forgotten", () => {
  test("is repaired by repeating the command, and otherwise brings the schedule back after the retention", async () => {
    for (const isRepeated of [true, false]) {
      const { time, backends, host, locker, done, run } = setUp();
      const change = (operator = locker): Promise<unknown> => done(createJobs(operator).forget("report"));
      await done(run({ cron: "0 3 * * *" }));

      const reached = backends.map((backend) => faulty(backend));
      reached[2]?.kill();
      const operator = host(0, { backends: reached }).locker;
      await change(operator);
      await done(operator.close());
      if (isRepeated) await change();

      await time.advance(42 * DAY);
      const cron = (await done(createJobs(locker).get("report")))?.cron;
      expect(cron === undefined).toBe(isRepeated);
    }
  });
});
