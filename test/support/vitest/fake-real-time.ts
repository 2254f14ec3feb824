import { onTestFinished, vi } from "vitest";
import { realTime } from "../../../src/core/runtime/real-time.js";

/**
 * Installs fake timers until the test ends, and makes the library follow them, which it otherwise never does.
 */
export function fakeRealTime(options?: Parameters<typeof vi.useFakeTimers>[0]): void {
  const before = { ...realTime };
  vi.useFakeTimers(options);
  Object.assign(realTime, { setTimeout, setInterval, clearTimeout, monotonicMs: () => performance.now() });
  onTestFinished(() => {
    Object.assign(realTime, before);
    vi.useRealTimers();
  });
}
