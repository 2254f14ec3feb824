/** What happens when a property runs out of time. See support/vitest/property-time-limit.ts. */
import { expect, test } from "vitest";
import { fc } from "../../support/fast-check.js";

/** Asserts a property whose first run has this result, and whose second run never ends. */
function assertHanging(holdsAtFirst: boolean): Promise<void> {
  let runs = 0;
  const property = fc.asyncProperty(fc.integer({ min: 1 }), () =>
    runs++ === 0 ? Promise.resolve(holdsAtFirst) : new Promise<never>(() => {}),
  );
  return fc.assert(property, { unbiased: true, interruptAfterTimeLimit: 500 });
}

test("a property is stopped before its test times out", ({ task }) => {
  expect(fc.readConfigureGlobal().interruptAfterTimeLimit).toBeLessThan(task.timeout);
});

test("a property that is stopped while shrinking prints its counterexample", async () => {
  await expect(assertHanging(false)).rejects.toThrow(/Counterexample: \[\d+\]/);
});

test("a property that is stopped before it has failed doesn't pass", async () => {
  await expect(assertHanging(true)).rejects.toThrow("Property interrupted after 1 tests");
});
