/** Running a job by hand, and what that means for its later runs. */
import { describe, expect, test } from "vitest";
import { createJobs, type ScheduledRun } from "../../../../../src/jobs/index.js";
import { HOUR, LIMIT, text, world } from "../../world.js";

const HOURLY = { cron: "0 * * * *" };
const at = (time: string): Date => new Date(`2027-01-20T${time}Z`);

/** An hourly job on two hosts, which fails for the times in `failing`. It starts at 00:30. */
async function hourlyJob(failing: string[]) {
  const { time, host } = world("2027-01-20T00:30Z");
  const periods: string[] = [];
  const work = ({ scheduledAt, previousRunAt }: ScheduledRun): void => {
    periods.push(`${text(previousRunAt).slice(-5)}..${text(scheduledAt).slice(-5)}`);
    if (failing.includes(text(scheduledAt).slice(-5))) throw new Error("the warehouse is down");
  };
  const hosts = [host(), host()] as const;
  const job = await hosts[0].schedule(HOURLY, work);
  await hosts[1].schedule(HOURLY, work);

  const { locker } = host();
  const until = <T>(promise: Promise<T>): Promise<T> => time.until(promise, LIMIT);
  const report = () => until(createJobs(locker).get("report"));
  return { time, job, periods, until, report };
}

describe("trigger", () => {
  test("repeats a failed run with the same inputs", async () => {
    const failing = ["02:00"];
    const { time, periods, job, report, until } = await hourlyJob(failing);
    await time.advance(2 * HOUR);

    await expect(until(job.trigger(at("02:00")))).rejects.toThrow("warehouse");
    failing.length = 0;
    await until(job.trigger(at("02:00")));
    const run = { outcome: "succeeded", repeatOf: at("02:00") };
    expect(await report()).toMatchObject({ problems: [], runs: [run, {}, { outcome: "failed" }, {}] });

    await time.advance(HOUR);
    expect(periods).toEqual(["never..01:00", ...Array(3).fill("01:00..02:00"), "02:00..03:00"]);
  });

  test("starts a manual run after a success, from which the next run continues", async () => {
    const { time, periods, job, until } = await hourlyJob([]);
    await time.advance(HOUR);
    await until(job.trigger());
    await time.advance(HOUR);
    expect(periods).toEqual(["never..01:00", "01:00..01:30", "01:30..02:00"]);
  });

  test("repeats a success, and that doesn't hide a later failure or rewind the next run", async () => {
    const { time, periods, job, until, report } = await hourlyJob(["03:00"]);
    await time.advance(3 * HOUR);
    await until(job.trigger(at("01:00")));
    expect((await report())?.problems).toEqual(["failed"]);
    await time.advance(HOUR);
    expect(periods.slice(3)).toEqual(["never..01:00", "02:00..04:00"]);
  });

  test("repeats a skipped run, which no host starts afterwards", async () => {
    const { time, host, runs } = world("2027-01-20T00:30Z");
    const [first, operator, second] = [host(), host(), host()];
    await first.schedule(HOURLY, () => undefined);
    await time.advance(60_000);
    first.process.crash();
    await time.advance(HOUR);
    const job = await second.schedule({ ...HOURLY, catchUpMs: 60_000 });
    await time.advance(60_000);
    expect((await time.until(createJobs(operator.locker).get("report"), LIMIT))?.problems).toEqual([
      "skipped",
    ]);

    await time.until(job.trigger(at("01:00")), LIMIT);
    const late = createJobs(operator.locker).runOnce("report", { scheduledAt: at("01:00") }, () =>
      runs.push("again"),
    );
    expect(await time.until(late, LIMIT)).toMatchObject({ ran: false });
    expect(runs).toEqual(["01-20T01:00"]);
    expect((await time.until(createJobs(operator.locker).get("report"), LIMIT))?.problems).toEqual([]);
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
    await time.until((await second.schedule(HOURLY, work)).trigger(at("01:00")), LIMIT);
    await host().schedule({ ...HOURLY, retries: 3 }, work);
    await time.advance(HOUR / 2);
    expect(attempts).toEqual([1, 1]);
  });
});

test.for([
  [3_000, { ran: true }],
  [8_000, { ran: false, reason: "clock-ahead" }],
] as const)("runOnce on a host that knows that its clock is %i ms ahead", async ([aheadMs, expected]) => {
  const { time, host } = world("2027-01-20T00:50Z");
  const { locker } = host(aheadMs);
  await time.until(
    createJobs(locker).runOnce("other", { everyMs: 1_000 }, () => undefined),
    LIMIT,
  );
  await time.advance(600_000 - aheadMs - time.trueMs());
  const scheduledAt = new Date("2027-01-20T01:00Z");
  const running = createJobs(locker).runOnce("report", { scheduledAt, waitMs: 4_000 }, () => undefined);
  expect(await time.until(running, LIMIT)).toMatchObject(expected);
});
