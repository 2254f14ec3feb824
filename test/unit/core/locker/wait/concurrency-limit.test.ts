/**
 * Two rules of the concurrency limit that the worlds of the simulation can't show, as their servers only slow
 * down once.
 */
import { expect, test } from "vitest";
import { ConcurrencyLimit } from "../../../../../src/core/locker/wait/concurrency-limit.js";
import { instant } from "../../../../../src/core/protocol/time.js";

/** A limit on one durable server, whose first attempt was quick. */
function startLimit() {
  const limit = new ConcurrencyLimit();
  let nowMs = 0;
  function answer({
    tookMs,
    load,
    inFlight = load,
    delayMs = 0,
  }: {
    tookMs: number;
    load: number;
    inFlight?: number;
    delayMs?: number;
  }): void {
    const sentAt = instant(nowMs);
    nowMs += tookMs;
    const attempt = { sentAt, answeredAt: instant(nowMs), allowedMs: 15_000, limit: limit.value, load };
    limit.adapt(attempt, {
      hasQueue: load >= limit.value,
      inFlight,
      serverDelayMs: () => delayMs,
      queueDelayMs: () => delayMs,
    });
  }
  answer({ tookMs: 1, load: 1 });
  return { limit, answer };
}

test("the first slow commit doesn't throttle the fifty calls that have followed it", () => {
  const { limit, answer } = startLimit();
  answer({ tookMs: 1_500, load: 1, inFlight: 50 });
  expect(limit.value).toBeGreaterThanOrEqual(50);
});

test("if an overloaded server gets slower still, its backlog returns to a length that leases survive", () => {
  const { limit, answer } = startLimit();
  answer({ tookMs: 200, load: 10, inFlight: 40 });
  let backlogMs = 0;
  for (const workMs of [40, 200]) {
    for (let wave = 0; wave < 10; wave++) {
      backlogMs = limit.value * workMs;
      answer({ tookMs: backlogMs, load: limit.value, delayMs: backlogMs });
    }
  }
  expect(backlogMs).toBeLessThan(2_500);
});
