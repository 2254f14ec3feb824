import { expect, test } from "vitest";
import { hostWrongByMs, wrongByMs } from "../../../../src/core/protocol/wall-clocks.js";

const offsetOf = (offsetMs: number) => ({ offsetMs, uncertaintyMs: 10 });

test("a clock is only wrong if the error of the measurement can't explain its offset", () => {
  expect([110, 111, -111].map((ms) => wrongByMs(offsetOf(ms), 100))).toEqual([0, 111, -111]);
});

test.each([
  [[500, 300, 400], 300],
  [[-300, -500, 0], -300],
  [[500, 300, 0], 300],
  [[500, -500, 0], 0],
  [[500, undefined, undefined], 0],
])("if the servers are ahead by %j ms, the host is wrong by %i ms", (offsets, wrongMs) => {
  expect(
    hostWrongByMs(
      offsets.map((ms) => (ms === undefined ? ms : offsetOf(ms))),
      100,
    ),
  ).toBe(wrongMs);
});
