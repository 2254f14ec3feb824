import { expect, test } from "vitest";
import { checkLease, checkLeases, stopOf } from "../../../src/guard/lease.js";
import { createJobs } from "../../../src/jobs/index.js";
import { startedStage } from "../locker/stage.js";

test("a guard for one key says what to pass instead of a lease on an array of keys", async () => {
  const { stage, locker } = await startedStage();
  const error = await stage.error(locker.withLock(["a"], (lease) => checkLease(lease as never)));
  expect(error.code).toBe("INVALID_OPTION");
  expect(error.message).toMatch(/lease\.tokens\.get\(key\).*key instead of \[key\]/);
});

test("the keys of a lease are guarded in a fixed order", () => {
  const tokens = new Map(Object.entries({ b: 1, c: 2, a: 3 }));
  expect(checkLeases({ tokens }).map(({ key }) => key)).toEqual(["a", "b", "c"]);
});

test.for([new Map(), {}, null])(
  "a lease with the tokens %o is refused, since nothing would be guarded",
  (tokens) => {
    expect(() => checkLeases({ tokens } as never)).toThrow(/lease.tokens must be a Map/);
  },
);

test.for([
  { readsSignal: false, outcome: "finished" },
  { readsSignal: true, outcome: "SHUTDOWN" },
])(
  "a shutdown only stops the transactions of a job that reads its signal: $readsSignal",
  async ({ readsSignal, outcome }) => {
    const { stage, locker } = await startedStage();
    const stops: boolean[] = [];
    const run = createJobs(locker).runOnce(
      "report",
      { everyMs: 3_600_000, retries: 1 },
      async ({ lease }) => {
        stops.push(stopOf(lease) !== undefined);
        void locker.close({ drainMs: 10_000 });
        await stage.time.sleep(7_000);
        if (readsSignal) expect(lease.signal.aborted).toBe(true);
        stops.push(stopOf(lease) !== undefined);
      },
    );

    expect(
      await stage.wait(
        run.then(
          () => "finished",
          ({ code }) => code,
        ),
      ),
    ).toBe(outcome);
    expect(stops).toEqual([false, readsSignal]);
  },
);
