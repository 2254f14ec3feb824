/**
 * The process's clocks, with a fake Linux boot clock: a reading must be cheap, and still never miss a
 * suspend.
 */
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { System } from "../../../../../src/core/protocol/time.js";

const clocks = { monotonicMs: 0, wallMs: 0, bootMs: 0, reads: 0, stallMs: 0 };

vi.mock("node:fs", () => ({
  openSync: () => 3,
  readSync: (_file: number, into: Buffer) => {
    clocks.reads++;
    const bytes = into.write(`${(clocks.bootMs / 1000).toFixed(2)} 0.00\n`);
    pass(clocks.stallMs);
    clocks.stallMs = 0;
    return bytes;
  },
}));

/** The boot clock, as Linux shows it. */
const GRAIN_MS = 10;

/** Advances all clocks. */
function pass(ms: number): void {
  clocks.monotonicMs += ms;
  clocks.wallMs += ms;
  clocks.bootMs += ms;
}

/** Suspends the host. */
function suspend(ms: number): void {
  clocks.wallMs += ms;
  clocks.bootMs += ms;
}

async function startSystem(): Promise<System> {
  Object.assign(clocks, { monotonicMs: 5_000, wallMs: 1_795_000_000_000, bootMs: 9_000, reads: 0 });
  vi.stubGlobal("performance", { now: () => clocks.monotonicMs });
  vi.stubGlobal("Date", { now: () => clocks.wallMs });
  vi.resetModules();
  const { processSystem: system } = await import("../../../../../src/core/locker/time/system.js");
  vi.unstubAllGlobals();
  system.nowIncludingSuspend();
  return system;
}

describe.runIf(process.platform === "linux")("reading the clocks", () => {
  let system: System;

  beforeEach(async () => {
    system = await startSystem();
  });

  afterEach(() => {
    vi.unstubAllGlobals();
  });

  test("reads the boot clock once per ten milliseconds while the wall clock keeps pace with the monotonic clock", () => {
    const from = clocks.reads;
    for (let i = 0; i < 40; i++) {
      pass(0.25);
      expect(system.nowIncludingSuspend()).toBe(clocks.monotonicMs);
    }
    expect(clocks.reads - from).toBe(0);
    pass(0.25);
    system.nowIncludingSuspend();
    expect(clocks.reads - from).toBe(1);
  });

  test("notices a suspend at once, however recent the last reading was", () => {
    const before = system.nowIncludingSuspend();
    suspend(30);
    expect(system.nowIncludingSuspend() - before).toBe(30);
    suspend(3_600_000);
    pass(0.1);
    expect(Math.abs(system.nowIncludingSuspend() - before - 3_600_030.1)).toBeLessThanOrEqual(GRAIN_MS);
  });

  test("notices a suspend within ten milliseconds even if the wall clock was set back to hide it", () => {
    const before = system.nowIncludingSuspend();
    suspend(500);
    clocks.wallMs -= 500;
    pass(10.5);
    expect(Math.abs(system.nowIncludingSuspend() - before - 510.5)).toBeLessThanOrEqual(GRAIN_MS);
  });

  test("does not mistake a stall between its readings of two clocks for a suspend", () => {
    clocks.stallMs = 3_000;
    for (let i = 0; i < 3; i++) {
      pass(100);
      expect(system.nowIncludingSuspend()).toBe(clocks.monotonicMs);
    }
  });

  test("does not mistake the grain of the boot clock for a suspend", () => {
    for (let i = 0; i < 10; i++) {
      pass(GRAIN_MS + 3);
      expect(system.nowIncludingSuspend()).toBe(clocks.monotonicMs);
    }
  });

  test("does not mistake a change of the wall clock for a suspend", () => {
    const before = system.nowIncludingSuspend();
    clocks.wallMs += 10_000;
    pass(1);
    expect(system.nowIncludingSuspend() - before).toBe(1);
  });
});

test.each([
  [100, 0],
  [101, 101],
  [3_600_000, 3_600_000],
  [-3_600_000, 0],
])(
  "without a boot clock, two jumps of the wall clock by %i ms each count as a suspend of %i ms",
  async (jumpMs, suspendMs) => {
    const { platform } = process;
    Object.defineProperty(process, "platform", { value: "darwin" });
    onTestFinished(() => void Object.defineProperty(process, "platform", { value: platform }));
    const system = await startSystem();

    for (const jumps of [1, 2]) {
      clocks.wallMs += jumpMs;
      pass(1_000);
      expect(system.nowIncludingSuspend()).toBe(clocks.monotonicMs + jumps * suspendMs);
      expect(system.now()).toBe(clocks.monotonicMs + jumps * suspendMs);
    }
  },
);

test("a wall clock beyond the highest token proposes none, and doesn't spoil later proposals", async () => {
  const system = await startSystem();
  const { wallMs } = clocks;
  clocks.wallMs = Math.ceil(2 ** 53 / 1_000);
  expect(() => system.propose()).toThrow(expect.objectContaining({ option: "system clock" }) as Error);
  clocks.wallMs = wallMs;
  expect(system.propose()).toBe(BigInt(wallMs) * 1000n);
});
