/** How operations are put into batches, with a scripted server that is always busy. */
import { expect, test, vi } from "vitest";
import { RedisFastPath } from "../../../../src/backends/redis/fast-path.js";
import { useVirtualTime } from "../connection/fake-network.js";

useVirtualTime();

function setUp({ hasBacklog = false } = {}) {
  const run = vi.fn(async (_script: string, keys: string[], _args: string[]) =>
    keys.slice(1).fill("g").join("\n"),
  );
  const runner = {
    run,
    hasBacklog,
    inFlight: 2,
    generation: 1,
    connection: { isReady: () => true },
    fault: (error: unknown) => error,
  };
  const fast = new RedisFastPath(runner as never, { start: "", metadataKey: "meta", isVolatile: false });
  fast.markVerified(1);
  const acquireUnder = (metadata: string) =>
    fast.acquire({ key: "k", owner: "a", ttlMs: 1, proposal: 1n }, metadata);
  return { run, acquireUnder };
}

test("an acquire is never sent under the metadata record of a later one", async () => {
  const { run, acquireUnder } = setUp();
  await Promise.all(["old", "old", "new"].map(acquireUnder));
  expect(run.mock.calls.map(([, , [metadata]]) => metadata)).toEqual(["old", "new"]);
});

test("no operation gets a reply if one of its batch is missing", async () => {
  const { run, acquireUnder } = setUp();
  run.mockResolvedValue("g");
  const failed = { reason: { message: "wrong number of replies" } };
  expect(await Promise.allSettled(["m", "m"].map(acquireUnder))).toMatchObject([failed, failed]);
});

test("a full batch is sent despite a backlog, and leaves no timer", async () => {
  const { acquireUnder } = setUp({ hasBacklog: true });
  await Promise.all(Array.from({ length: 64 }, () => acquireUnder("m")));
  await new Promise((resolve) => process.nextTick(resolve));
  expect(vi.getTimerCount()).toBe(0);
});
