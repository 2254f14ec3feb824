/**
 * Instants that all processes on this host can compare, so that quorum-lock can send a deadline to its
 * watchdog.
 *
 * `process.hrtime` (CLOCK_MONOTONIC) stops while the host is suspended, but the lock keeps expiring on the
 * backends. On Linux, `os.uptime()` keeps counting. A deadline has passed as soon as either clock says so.
 */
import { uptime } from "node:os";

export interface SharedInstant {
  readonly monotonicMs: number;
  readonly bootMs: number;
}

export interface SharedClocks {
  monotonicMs(): number;
  bootMs(): number;
}

const monotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** Only on Linux is `os.uptime()` independent of the wall clock. */
export const SHARED_CLOCKS: SharedClocks = {
  monotonicMs,
  bootMs: process.platform === "linux" ? () => uptime() * 1000 : monotonicMs,
};

/**
 * The resolution of the boot clock on Linux. It is subtracted, so that rounding never makes a deadline late.
 */
const BOOT_GRAIN_MS = 10;

export function instantIn(ms: number, clocks: SharedClocks = SHARED_CLOCKS): SharedInstant {
  return { monotonicMs: clocks.monotonicMs() + ms, bootMs: clocks.bootMs() + ms };
}

/** Negative after the instant. Up to two grains early, never late. */
export function msUntil(instant: SharedInstant, clocks: SharedClocks = SHARED_CLOCKS): number {
  return Math.min(
    instant.monotonicMs - clocks.monotonicMs(),
    instant.bootMs - clocks.bootMs() - BOOT_GRAIN_MS,
  );
}

export function before(instant: SharedInstant, ms: number): SharedInstant {
  return { monotonicMs: instant.monotonicMs - ms, bootMs: instant.bootMs - ms };
}

export function earlier(a: SharedInstant, b: SharedInstant): SharedInstant {
  return { monotonicMs: Math.min(a.monotonicMs, b.monotonicMs), bootMs: Math.min(a.bootMs, b.bootMs) };
}
