/** Every default and every bound of an option. */
import { KEY_BYTES_MAX, KEYS_MAX } from "../keys.js";

/** The lock of a crashed holder lasts for its TTL. The rest is for the backends and for earlier waiters. */
const WAIT_BEYOND_TTL_MS = 10_000;

export function defaultWaitMs(ttlMs: number): number {
  return ttlMs + WAIT_BEYOND_TTL_MS;
}

/** Every default. */
export const DEFAULTS = {
  ttlMs: 10_000,
  waitMs: 20_000,
  maxTtlMs: 30_000,
  clockSkewMs: 1_000,
  driftPpm: 5_000,
  restartGuard: "auto",
  tokenRetentionMs: 172_800_000,
  fanOut: "auto",
  maxBlockMs: 600_000,
  retryDelayMsMin: 10,
  retryDelayMsMax: 250,
  limit: 10_000,
} as const;

/** The bounds of every option. */
export const LIMITS = {
  // The locker keeps one bit for each backend in 32-bit numbers.
  backendsMax: 31,
  ttlMsMin: 50,
  maxTtlMsMax: 86_400_000,
  waitMsMax: 2_147_483_647,
  timeoutMsMax: 2_147_483_647,
  lookbackMsMax: 3_456_000_000,
  clockSkewMsMax: 3_600_000,
  driftPpmMax: 100_000,
  tokenRetentionMsMax: 31_536_000_000,
  retryDelayMsMax: 60_000,
  maxBlockMsMax: 3_600_000,
  keyBytesMax: KEY_BYTES_MAX as number,
  keysMax: KEYS_MAX as number,
  // A waiter asks every backend for every permit.
  permitsMax: 100,
  limitMax: 1_000_000,
} as const;

/** A wake-up may get lost, and a lock that expires wakes nobody. */
export const WAKEABLE_MS_MAX = 1_250;
