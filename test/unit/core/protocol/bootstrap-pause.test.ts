import { expect, test } from "vitest";
import {
  isQuarantineBinding,
  needsBootstrapPause,
  unusedInMs,
} from "../../../../src/core/protocol/bootstrap-pause.js";

const [DURABLE, VOLATILE] = [{ durable: true }, { durable: false }];

test("a single store that can lose its data is enough to need the pause", () => {
  expect(needsBootstrapPause("auto", [DURABLE, DURABLE, VOLATILE])).toBe(true);
  expect(needsBootstrapPause("auto", [DURABLE, { ...VOLATILE, inProcess: true }])).toBe(false);
  expect(needsBootstrapPause("off", [VOLATILE])).toBe(false);
});

test.each([
  ["auto", 0, 2_500],
  ["auto", 2_499, 1],
  ["auto", 2_500, 0],
  ["auto", 29_000, 0],
  ["strict", 2_500, 27_500],
  ["strict", 30_000, 0],
] as const)(
  "under %s, a server that has been empty for %i ms is unused in %i ms",
  (restartGuard, emptyMs, expectedMs) => {
    const times = { pauseMs: 2_500, quarantineLeftMs: 30_000 - emptyMs };
    expect(unusedInMs({ restartGuard, quarantineMs: 30_000 }, times)).toBe(expectedMs);
  },
);

test("a client may only end the quarantine of a server that looks new, and never under strict", () => {
  expect(isQuarantineBinding("auto", undefined)).toBe(false);
  expect(isQuarantineBinding("auto", "?")).toBe(true);
  expect(isQuarantineBinding("strict", undefined)).toBe(true);
});
