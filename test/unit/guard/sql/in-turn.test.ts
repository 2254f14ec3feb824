import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { inTurn } from "../../../../src/guard/sql/in-turn.js";
import { realTime } from "../../../../src/core/runtime/real-time.js";

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(realTime, "monotonicMs").mockImplementation(() => Date.now());
  vi.spyOn(realTime, "setTimeout").mockImplementation((run, delayMs) => setTimeout(run, delayMs));
  vi.spyOn(realTime, "clearTimeout").mockImplementation((timer) => clearTimeout(timer));
});
afterEach(() => void vi.useRealTimers().restoreAllMocks());

/** Makes all calls at once, and resolves to how and when each has ended. */
async function endsOf(...calls: { keys: string[]; token?: number; takesMs: number }[]): Promise<string[]> {
  const [pool, startMs] = [{}, Date.now()];
  const ends = calls.map(async ({ keys, token = 1, takesMs }) => {
    const turn = { pool, leases: keys.map((key) => ({ key, token })), waitMs: 100 };
    const run = () => new Promise<string>((resolve) => setTimeout(resolve, takesMs, "done"));
    return `${await inTurn(turn, run).catch(({ code }) => code)} at ${Date.now() - startMs}`;
  });
  await vi.runAllTimersAsync();
  return Promise.all(ends);
}

test("a queue that keeps moving may take longer than waitMs", async () => {
  const call = { keys: ["a"], takesMs: 99 };
  expect(await endsOf(call, call, call)).toEqual(["done at 99", "done at 198", "done at 297"]);
});

test("a call gives up behind a stuck one, and frees the keys that it has", async () => {
  const ends = await endsOf(
    { keys: ["b"], takesMs: 500 },
    { keys: ["a", "b"], takesMs: 1 },
    { keys: ["a"], takesMs: 1 },
  );
  expect(ends).toEqual(["done at 500", "GUARD_BLOCKED at 100", "done at 101"]);
});

test("a newer lease doesn't wait for an older one's callback", async () => {
  const ends = await endsOf({ keys: ["a"], takesMs: 500 }, { keys: ["a"], token: 2, takesMs: 1 });
  expect(ends).toEqual(["done at 500", "done at 1"]);
});
