import { onTestFinished, vi } from "vitest";

/** Stops `performance.now()` until the test ends. Returns a function that moves it on. */
export function fakeClock(): (ms: number) => void {
  // Not 0, which would hide a time that was never set.
  let nowMs = 1_000_000;
  const spy = vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  onTestFinished(() => spy.mockRestore());
  return (ms) => void (nowMs += ms);
}
