/** How jobs attach to a locker, and what a locker without any still does for them. */
import { expect, test } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { createLocker } from "../../../src/index.js";
import { createJobs } from "../../../src/jobs/index.js";
import { readJob } from "../../../src/testing/conformance/one-record.js";
import { eventually } from "../../tools/kit.js";
import { ANY_DEPLOYMENT } from "../core/locker/stage.js";

test("a later call may set the poll interval, but not change it once a job is scheduled", async () => {
  await using locker = createLocker({ backends: [memory()] });
  const jobs = createJobs(locker);
  await createJobs(locker, { pollIntervalMs: 0 }).schedule("report", { cron: "0 0 29 2 *" }, () => undefined);

  expect(createJobs(locker)).toBe(jobs);
  expect(createJobs(locker, { pollIntervalMs: 0 })).toBe(jobs);
  expect(() => createJobs(locker, { pollIntervalMs: 5_000 })).toThrow("before this locker schedules a job");
});

test("a locker that wasn't awaited, an unknown option and a locker's event are rejected", async () => {
  await using locker = createLocker({ backends: [memory()] });
  expect(() => createJobs(Promise.resolve(locker) as never)).toThrow("must be a locker");
  expect(() => createJobs(locker, { pollMs: 0 } as never)).toThrow("pollMs");
  expect(() => createJobs(locker).on("warning" as never, () => undefined)).toThrow("jobFailed or jobSkipped");
});

test("a locker without jobs restores their records on a member that has restarted", async () => {
  const backends = [memory(), memory(), memory()] as const;
  const worker = createLocker({ backends });
  await createJobs(worker).runOnce("report", { everyMs: 60_000 }, () => undefined);
  await worker.close();
  backends[0].restart("lost");

  await using locker = createLocker({ backends });
  await locker.withLock("other", () => undefined);

  const store = backends[0].open(ANY_DEPLOYMENT);
  const copy = async () => (await readJob(store, "report", { mayLockForMs: undefined })).job?.value;
  await eventually("the copy", async () => (await copy()) !== undefined);
  expect(await copy()).toContain("succeeded");
});
