/**
 * A job with `everyMs` has no scheduled times, so it depends on the age that each server has recorded for its
 * last run.
 */
import { expect, onTestFinished, test, vi } from "vitest";
import { createJobs } from "../../../../src/jobs/index.js";
import { fc } from "../../../tools/fast-check.js";
import { LIMIT, world } from "../world.js";
import { createWorld, MINUTE } from "./ways.js";

const PERIOD_MINUTES = 60;

const call = fc.record({
  // No sum of these is so close to the period that a run could be due or not.
  afterMinutes: fc.constantFrom(0, 25, 50, 75),
  unreachable: fc.constantFrom(undefined, 0, 1, 2),
  slowest: fc.nat(2),
  clockAheadMs: fc.constantFrom(0, -400, 400),
});

test("a call runs the job exactly if a period has passed since the last run, whichever server it can't reach", async () => {
  const property = fc.asyncProperty(fc.array(call, { maxLength: 8, size: "max" }), async (calls) => {
    const { host, time, wait } = await createWorld();
    await time.advance(2 * PERIOD_MINUTES * MINUTE);

    let ageMinutes = Infinity;
    for (const { afterMinutes, unreachable, slowest, clockAheadMs } of calls) {
      await time.advance(afterMinutes * MINUTE);
      ageMinutes += afterMinutes;
      const { locker, links } = host(clockAheadMs);
      links[slowest]?.setDelay({ toMs: [20, 20], backMs: [0, 0] });
      if (unreachable !== undefined) links[unreachable]?.kill();

      const outcome = await wait(
        createJobs(locker).runOnce("job", { everyMs: PERIOD_MINUTES * MINUTE }, () => undefined),
      );
      await wait(locker.close());
      expect(outcome.ran, `after ${ageMinutes} minutes: ${JSON.stringify(outcome)}`).toBe(
        ageMinutes > PERIOD_MINUTES,
      );
      if (outcome.ran) ageMinutes = 0;
    }
  });
  await fc.assert(property, { numRuns: 40, includeErrorInReport: true });
});

test("a short period isn't shortened by the hour that daylight saving time skips", async () => {
  vi.stubEnv("TZ", "Europe/Berlin");
  onTestFinished(() => void vi.unstubAllEnvs());
  const { time, host } = world("2027-03-28T00:55Z");
  const { locker } = host();
  const run = () =>
    time.until(
      createJobs(locker).runOnce("job", { everyMs: 30 * MINUTE }, () => undefined),
      LIMIT,
    );

  expect(await run()).toMatchObject({ ran: true });
  await time.advance(10 * MINUTE);
  expect(await run()).toMatchObject({ ran: false, reason: "already-ran" });
});
