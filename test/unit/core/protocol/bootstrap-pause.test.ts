import { expect, test } from "vitest";
import {
  isQuarantineBinding,
  needsBootstrapPause,
  unusedInMs,
  bootstrapPauseMs,
  confirmationMs,
  heartbeatIntervalMs,
  latestQuarantineAgeMs,
  mayHaveJustRestarted,
  startupWaitAmong,
} from "../../../../src/core/protocol/bootstrap-pause.js";
import { instant } from "../../../../src/core/protocol/time.js";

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

test("a holder's heartbeat comes every half second, or twenty times per validity", () => {
  expect([30_000, 2_000].map(heartbeatIntervalMs)).toEqual([500, 100]);
});

test.each([
  ["five heartbeats", 30_000, 0, 0, 2_501],
  ["an attempt", 2_000, 0, 0, 1_001],
  ["the clock skew", 30_000, 9_000, 0, 9_001],
  ["the drift of two clocks", 30_000, 0, 100_000, 3_057],
])("the pause outlasts %s", (_, maxValidityMs, clockSkewMs, driftPpm, pauseMs) => {
  expect(bootstrapPauseMs({ maxValidityMs, clockSkewMs }, driftPpm)).toBe(pauseMs);
});

test("a confirmation is trusted for half of the shortest pause", () => {
  expect(confirmationMs({ maxValidityMs: 30_000 })).toBe(1_250.5);
});

test.each([
  [VOLATILE, 999, true],
  [VOLATILE, undefined, true],
  [VOLATILE, 1_000, false],
  [DURABLE, 0, false],
])("a server (%o) with an uptime of %s ms may have lost a valid lease: %s", (store, uptimeMs, mayHave) => {
  expect(mayHaveJustRestarted(store, { uptimeMs }, { quarantineMs: 1_000 })).toBe(mayHave);
});

test.each([
  [[], Infinity],
  [[600, 900], 200],
  [[1_200], 0],
])("of quarantines that end at %j, the latest is %s ms old", (ends, ageMs) => {
  const quarantines = ends.map((ms) => ({ quarantineMs: 1_000, endsAt: instant(ms) }));
  expect(latestQuarantineAgeMs(quarantines, instant(100))).toBe(ageMs);
});

test("the startup wait lasts until a quorum votes", () => {
  const waiting = [
    { backend: "a", leftMs: 20 },
    { backend: "b", leftMs: 10 },
    { backend: "c", leftMs: 30 },
  ];
  const voters = { size: 3, quorum: 2 };
  expect(startupWaitAmong(waiting, voters)).toEqual({ backends: ["a", "b", "c"], leftMs: 20 });
  expect(startupWaitAmong(waiting.slice(2), voters)).toBeUndefined();
});
