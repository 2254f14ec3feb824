import { expect, test } from "vitest";
import { processClock } from "../../../../src/backends/connection/clock.js";
import { Latency, STALL_MS } from "../../../../src/backends/connection/latency.js";
import { fakeClock } from "../fake-clock.js";

const IN_A_ROW_MS = 3_000;

test.each([
  [0, 3_600],
  [10_000, 1_800],
  [3_600_000, STALL_MS],
])(
  "%i ms after a slow reply, a durable server may take %i ms, despite a quick reply since",
  (ms, patienceMs) => {
    const advance = fakeClock();
    const latency = new Latency(processClock, { isVolatile: false });
    latency.replied(1_200, 0);
    advance(ms);
    latency.replied(1, 0);
    expect(latency.patienceMs).toBe(patienceMs);
  },
);

test.each([
  [IN_A_ROW_MS - 1, IN_A_ROW_MS - 1, 2 * STALL_MS],
  [IN_A_ROW_MS, 0, STALL_MS],
  [0, IN_A_ROW_MS, STALL_MS],
  [0, 3_600_000, STALL_MS],
])(
  "if a volatile server stalled twice, %i ms apart and %i ms ago, it may take %i ms",
  (apartMs, agoMs, patienceMs) => {
    const advance = fakeClock();
    const latency = new Latency(processClock, { isVolatile: true });
    latency.ranOut();
    advance(apartMs);
    latency.ranOut();
    advance(agoMs);
    expect(latency.patienceMs).toBe(patienceMs);
  },
);
