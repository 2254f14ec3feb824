import { expect, test } from "vitest";
import { Replica } from "../../../../src/jobs/records/replica.js";
import { NO_JOB } from "../../../../src/jobs/rules/job-record.js";
import type { JobTexts } from "../../../../src/core/store/backend.js";
import { changed } from "../../../tools/vitest/changed.js";
import { createStage } from "../../core/locker/stage.js";

const FROZEN_MS = 60_000;

test("doesn't date a claim by a read from before the lock, even if the read under the lock is still unanswered", async () => {
  const stage = createStage();
  const session = stage.session(0);
  // The first read writes the metadata record.
  await stage.wait(new Replica(session).read("job"));
  const delaysMs = [FROZEN_MS, 500];
  const read: JobTexts["read"] = async (...args) => {
    const seen = await session.jobTexts.read(...args);
    await stage.time.sleep(delaysMs.shift() ?? 0);
    return seen;
  };
  const monotonicMs = (): number => stage.time.trueMs();
  const replica = new Replica(
    changed(session, { jobTexts: changed(session.jobTexts, { read, monotonicMs }) }),
  );
  await stage.wait(replica.read("job"));

  const underLock = replica.read("job");
  await stage.wait(replica.confirm("job", 1));
  const record = { ...NO_JOB, claim: { scheduledMs: 1, revision: 1 } };
  await stage.wait(replica.merge("job", { record, claimAgeMs: 0, mustWrite: true }));
  await stage.wait(underLock);

  expect((await stage.wait(replica.peek("job"))).claimAgeMs).toBeLessThan(1_000);
});
