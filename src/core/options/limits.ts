/** The defaults and limits of all options. */
import { MAX_TIMER_MS } from "../protocol/time.js";
import { MAX_KEY_BYTES, MAX_KEYS } from "./keys.js";

export const DEFAULTS = {
  ttlMs: 10_000,
  maxValidityMs: 30_000,
  clockSkewMs: 1_000,
  driftPpm: 5_000,
  restartGuard: "on",
  tokenRetentionMs: 3_600_000,
  fanOut: "auto",
  maxRetryDelayMs: 250,
  retryDelayMs: 200,
  readinessTimeoutMs: 5_000,
  limit: 10_000,
} as const;

export const LIMITS = {
  // The locker tracks backends in 32-bit masks.
  maxBackends: 31,
  minTtlMs: 50,
  maxTtlMs: 86_400_000,
  maxWaitMs: MAX_TIMER_MS as number,
  maxTimeoutMs: MAX_TIMER_MS as number,
  maxClockSkewMs: 3_600_000,
  maxDriftPpm: 100_000,
  maxTokenRetentionMs: 31_536_000_000,
  minRetryDelayMs: 10,
  maxRetryDelayMs: 60_000,
  maxRetryCount: 1_000_000,
  maxKeyBytes: MAX_KEY_BYTES as number,
  maxKeys: MAX_KEYS as number,
  // A waiter asks every backend for every permit.
  maxPermits: 100,
  maxLimit: 1_000_000,
} as const;
