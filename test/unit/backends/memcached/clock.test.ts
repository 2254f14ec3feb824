import { expect, test } from "vitest";
import { readingOf } from "../../../../src/backends/memcached/clock.js";

const BEFORE = { uptime: 100, askedAt: 5_000, answeredAt: 5_400 };

test("allows for a clock that lags by two seconds", () => {
  expect(readingOf(BEFORE, undefined)).toEqual({ atLeastMs: 100_000, atMostMs: 102_000 });
});

// Our own time counts from the earlier request to the later reply, which is the most that can have passed.
test.each([
  [0, 112_000],
  [1_000, 112_000],
  [1_001, 113_001],
  [60_000, 172_000],
])("if the clock has fallen %i ms behind ours, it may really be at %i", (behindMs, atMostMs) => {
  const answeredAt = BEFORE.askedAt + 10_000 + behindMs;
  const sample = { uptime: 110, askedAt: answeredAt - 300, answeredAt };
  expect(readingOf(sample, BEFORE)).toEqual({ atLeastMs: 110_000, atMostMs });
});
