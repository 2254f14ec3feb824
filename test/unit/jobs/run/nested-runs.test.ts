/** A job may not call `runOnce`. */
import { expect, test, vi } from "vitest";
import { createJobs } from "../../../../src/jobs/index.js";
import { createWorld, DAY, MINUTE, triggered, WAYS } from "./ways.js";

test.each(Object.entries({ ...WAYS, trigger: triggered }))(
  "a runOnce inside a run of %s is refused, even on another locker, and leaves no record",
  async (_, way) => {
    const world = await createWorld();
    const [outer, inner] = [world.host().locker, world.host().locker];
    const charge = vi.fn();
    const errors: unknown[] = [];
    createJobs(outer).on("jobFailed", ({ error }) => errors.push(error));

    await way(world, outer, {}, () =>
      outer.withLock("customer", () => createJobs(inner).runOnce("charge", { everyMs: DAY }, charge)),
    );
    await world.time.advance(2 * MINUTE);

    const message: unknown = expect.stringMatching(/"charge".*"job".*a-job-that-must-happen\.md/);
    expect(errors).toMatchObject([{ code: "NESTED_RUN", message }]);
    expect(charge).not.toHaveBeenCalled();
    expect(await world.wait(world.jobs.list())).toMatchObject([{ name: "job", state: "failed" }]);
  },
);

test("work that a finished run has left behind may call runOnce, while another job is running", async () => {
  const { host, time, wait } = await createWorld();
  const { locker } = host();
  void createJobs(locker).runOnce("long", { everyMs: DAY }, () => time.sleep(2 * MINUTE));

  const outcome = new Promise((resolve) => {
    void createJobs(locker).runOnce("job", { everyMs: DAY }, () => {
      resolve(
        time.sleep(MINUTE).then(() => createJobs(locker).runOnce("later", { everyMs: DAY }, () => "done")),
      );
    });
  });

  expect(await wait(outcome)).toEqual({ ran: true, result: "done" });
});
