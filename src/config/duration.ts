/** Human-readable durations: "500ms", "30s", "1m30s", "2h", "7d". */
import { formatMs } from "../core/errors/format.js";

const UNITS_MS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 } as const;

// Each unit at most once, from the largest to the smallest.
const DURATION =
  /^(?:(\d+(?:\.\d+)?)d)?(?:(\d+(?:\.\d+)?)h)?(?:(\d+(?:\.\d+)?)m)?(?:(\d+(?:\.\d+)?)s)?(?:(\d+)ms)?$/;

/** A duration in milliseconds, or the rule that the text breaks. */
export function readDurationMs(text: string): { readonly ms: number } | { readonly rule: string } {
  // Only 0 needs no unit.
  const parts = DURATION.exec(text === "0" ? "0ms" : text);
  if (text === "" || parts === null)
    return { rule: "a duration with a unit, such as 500ms, 30s, 1m30s or 2h" };

  const [, ...counts] = parts;
  const sumMs = Object.values(UNITS_MS).reduce((sum, unitMs, i) => sum + Number(counts[i] ?? 0) * unitMs, 0);
  // Floating-point sums are off by far less than a microsecond, so a larger error is a fraction that the user
  // wrote.
  const wholeMs = Math.round(sumMs);
  return Math.abs(sumMs - wholeMs) > 1e-3 ? { rule: "a whole number of milliseconds" } : { ms: wholeMs };
}

/** Milliseconds without rounding, such that {@link readDurationMs} reads the same value. */
export function exactMs(ms: number): string {
  const days = ms / UNITS_MS.d;
  if (days > 1 && Number.isInteger(days)) return `${days}d`;
  const text = formatMs(ms);
  const again = readDurationMs(text);
  return "ms" in again && again.ms === ms ? text : `${ms}ms`;
}
