import { expect, test } from "vitest";
import { processClock } from "../../../../src/backends/connection/clock.js";
import { Latency, STALL_MS } from "../../../../src/backends/connection/latency.js";
import { fakeClock } from "../fake-clock.js";

test.each([
  [0, 3_600],
  [10_000, 1_800],
  [3_600_000, STALL_MS],
])("%i ms after a slow reply, a server may take %i ms, despite a quick reply since", (ms, patienceMs) => {
  const advance = fakeClock();
  const latency = new Latency(processClock);
  latency.replied(1_200, 0);
  advance(ms);
  latency.replied(1, 0);
  expect(latency.patienceMs).toBe(patienceMs);
});
