import { expect, test } from "vitest";
import { checkLease } from "../../../src/guard/lease.js";
import { startedStage } from "../locker/stage.js";

test("a guard says what to pass instead of a lease on an array of keys", async () => {
  const { stage, locker } = await startedStage();
  const error = await stage.error(locker.withLock(["a"], (lease) => checkLease(lease as never)));
  expect(error.code).toBe("INVALID_OPTION");
  expect(error.message).toMatch(/lease\.tokens\.get\(key\).*key instead of \[key\]/);
});
