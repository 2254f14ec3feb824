/** What the `signal` option of `runOnce` does to a run that has been claimed. */
import { expect, test, vi } from "vitest";
import { createJobs } from "../../../../src/jobs/index.js";
import { createWorld, DAY, MINUTE } from "./ways.js";

const REASON = new Error("no longer the leader");

test.each(["returns for the caller's signal", "throws for its own signal"])(
  "a job that %s is interrupted, and the next call resumes it at once",
  async (how) => {
    const { host, time, wait, error, jobs } = await createWorld();
    const options = { everyMs: DAY, retries: 1, retryDelayMs: 10 * MINUTE };
    const caller = new AbortController();
    void time.sleep(10_000).then(() => caller.abort(REASON));

    let billed = 0;
    const call = createJobs(host().locker).runOnce(
      "job",
      { ...options, signal: caller.signal },
      async (run) => {
        for (; billed < 100; billed++) {
          if (how.startsWith("throws")) run.signal.throwIfAborted();
          else if (caller.signal.aborted) return;
          await time.sleep(3_000);
        }
      },
    );

    expect([await error(call), billed]).toEqual([REASON, 4]);
    expect(await wait(jobs.get("job"))).toMatchObject({
      lastRun: { outcome: "interrupted" },
      problems: ["failed"],
    });
    expect(await wait(createJobs(host().locker).runOnce("job", options, ({ attempt }) => attempt))).toEqual({
      ran: true,
      result: 2,
    });
  },
);

test("an abort during the claim doesn't use up the run's only attempt", async () => {
  const { host, wait, error } = await createWorld();
  const { locker, at } = host();
  const caller = new AbortController();
  const job = vi.fn();
  at("claim", 1, () => caller.abort(REASON));

  expect(
    await error(createJobs(locker).runOnce("job", { everyMs: DAY, signal: caller.signal }, job)),
  ).toMatchObject({
    code: "ABORTED",
  });
  expect(job).not.toHaveBeenCalled();
  expect(await wait(createJobs(host().locker).runOnce("job", { everyMs: DAY }, job))).toMatchObject({
    ran: true,
  });
});
