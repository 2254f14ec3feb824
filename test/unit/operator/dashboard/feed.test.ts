import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Feed, type Reading } from "../../../../src/operator/dashboard/feed.js";
import { BackendError } from "../../../../src/core/errors/errors.js";

// The real one ignores fake timers on purpose.
vi.mock("../../../../src/core/locker/time/system.js", () => ({
  processSystem: {
    nowIncludingSuspend: () => performance.now(),
    startTimer: (_purpose: string, ms: number, run: () => void) => setTimeout(run, ms),
    cancelTimer: (timer: NodeJS.Timeout) => clearTimeout(timer),
  },
}));

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A feed whose reads end when the test says so. */
function manualFeed() {
  const reads: { resolve(value: string): void; reject(error: Error): void }[] = [];
  const feed = new Feed(
    () => new Promise<string>((resolve, reject) => reads.push({ resolve, reject })),
    (error) => (error as Error).message,
  );
  const get = async (meanwhile?: () => void): Promise<Reading<string>> => {
    const reading = feed.get();
    meanwhile?.();
    await vi.advanceTimersByTimeAsync(2_000);
    return reading;
  };
  return { feed, reads, get };
}

test("a read that hangs delays no page for long, is not repeated, and makes the old value stale", async () => {
  const { reads, get } = manualFeed();
  await get(() => reads[0]?.resolve("old"));

  expect(await get()).toMatchObject({ value: "old", isStale: false });
  await vi.advanceTimersByTimeAsync(30_000);

  expect(await get()).toMatchObject({ value: "old", isStale: true });
  expect(reads).toHaveLength(2);
});

test("after a failed read the old value is stale, until a read succeeds", async () => {
  const { reads, get } = manualFeed();
  await get(() => reads[0]?.resolve("old"));

  const error = new BackendError("BACKEND_REFUSED", { backend: "a", detail: "gone" });
  expect(await get(() => reads[1]?.reject(error))).toMatchObject({
    value: "old",
    isStale: true,
    failure: "backend a: gone",
  });
  expect(await get(() => reads[2]?.resolve("new"))).toMatchObject({
    value: "new",
    isStale: false,
    failure: undefined,
  });
});
