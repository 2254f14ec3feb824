import { expect, test } from "vitest";
import { CircuitBreaker } from "../../../../../src/core/locker/endpoint/circuit-breaker.js";
import { createVirtualTime } from "../../../../../src/testing/index.js";
import { startedStage } from "../stage.js";

const MANY = 512;

const refuses = (breaker: CircuitBreaker, pending: number): boolean =>
  breaker.shedReason(pending) === "silent";

/** The breaker has been asked once, and the process has since had a moment to read its sockets. */
async function breakerAfter(silentMs: number, { isSpare = true } = {}) {
  const time = createVirtualTime({ seed: 1 });
  const breaker = new CircuitBreaker(time.process(), { silentMs: () => silentMs, isSpare: () => isSpare });
  expect(refuses(breaker, MANY)).toBe(false);
  await time.advance(1);
  return { time, breaker };
}

test.each([
  [99, false],
  [100, true],
  [60_000, true],
])(
  "after %i ms of silence, a backend with many pending requests gets no more: %s",
  async (silentMs, isRefused) => {
    const { breaker } = await breakerAfter(silentMs);
    expect([refuses(breaker, MANY - 1), refuses(breaker, MANY)]).toEqual([false, isRefused]);
  },
);

test("a backend that the quorum needs is asked however long it is silent", async () => {
  const { breaker } = await breakerAfter(60_000, { isSpare: false });
  expect(refuses(breaker, MANY)).toBe(false);
});

test("a short pause of two backends out of three fails no renewal, however many are due", async () => {
  const { stage, locker, links, events } = await startedStage({ ttlMs: 10_000 });
  await stage.wait(Promise.all(Array.from({ length: 4 * MANY }, (_, i) => locker.acquire(`key-${i}`))));
  await stage.time.advance(2_500);

  for (const link of links.slice(1)) link.hang();
  await stage.time.advance(1_000);
  for (const link of links.slice(1)) link.resume();
  await stage.time.advance(1);
  expect([events("extended").length, events("atRisk").length]).toEqual([4 * MANY, 0]);
});

test("lets one probe through each second, however many requests it refuses", async () => {
  const { time, breaker } = await breakerAfter(100);
  const refusals: boolean[] = [];
  for (const ms of [999, 1, 0, 1_000, 1, 60_000, 0]) {
    await time.advance(ms);
    refusals.push(refuses(breaker, MANY));
  }
  expect(refusals).toEqual([true, false, true, true, false, false, true]);
});

test("a reply closes it", async () => {
  const { breaker } = await breakerAfter(100);
  breaker.close();
  expect(refuses(breaker, MANY)).toBe(false);
});
