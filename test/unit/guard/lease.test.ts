import { expect, test } from "vitest";
import { fencingHeaders } from "../../../src/guard/http.js";
import { checkLeases, stopOf } from "../../../src/guard/lease.js";
import { memoryGuard } from "../../../src/guard/memory.js";
import { createJobs } from "../../../src/jobs/index.js";
import { startedStage } from "../core/locker/stage.js";

test.for<[string, (lease: never) => unknown, RegExp]>([
  ["fencingHeaders", fencingHeaders, /one lock key, and change it in one request/],
  ["a mark store", (lease) => memoryGuard().marks.advance(lease), /all keys together/],
])("%s refuses a lease on an array of keys, and advises one atomic write", async ([, guard, advice]) => {
  const { stage, locker } = await startedStage();
  const error = await stage.error(locker.withLock(["a", "b"], (lease) => guard(lease as never)));
  expect(error).toMatchObject({ code: "INVALID_OPTION", message: expect.stringMatching(advice) });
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

test("a lease that was sent as JSON doesn't count as ended, but the lease itself does", async () => {
  const { stage, locker } = await startedStage();
  const lease = await stage.wait(locker.acquire("k", { ttlMs: 60_000 }));
  await stage.wait(lease.detach());

  expect(stopOf(JSON.parse(JSON.stringify(lease)))).toBeUndefined();
  expect(stopOf(lease)).toMatchObject({ why: "its lease has ended" });
});
