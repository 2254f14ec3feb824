/** Settings and weights of faults that the profiles of several files share. */
import type { FaultKind, Weights } from "../faults.js";

/** Faults that can lose data. */
const LOSSES: readonly FaultKind[] = ["data loss", "restart"];

export function without(kinds: readonly FaultKind[]): Weights {
  return Object.fromEntries(kinds.map((kind) => [kind, 0]));
}

export const NO_LOSSES: Weights = without(LOSSES);

/** Weights that enable only the given faults. */
export function only(weights: Weights): Weights {
  return { ...ALL_OFF, ...weights };
}

const ALL_OFF = without([
  ...(["delay", "late", "lossy", "duplicate", "cut", "cut requests", "cut replies", "half-open"] as const),
  ...(["reset", "partition", "down", "freeze", "slow", "refuse", "restart", "data loss"] as const),
  ...([
    "failover",
    "amnesia",
    "stall",
    "suspend",
    "pause",
    "unseen pause",
    "jump",
    "replace",
    "close",
  ] as const),
  "force release",
  "change",
  "block",
]);

/** For worlds that take many leases instead of examining a few closely. */
export const QUICK = { steps: [0, 0, 0, 1, 1, 1, 3], stepMs: 16, extends: 0.3 } as const;

/**
 * All of these share a server, so each can notice the others. Most clients have the same servers, as after a
 * rollout. No data is lost beside them, because the clients of two memberships can both lock once their
 * shared servers are blank.
 */
export const MEMBERSHIPS = [[3], [3, 0], [3, 0, 1], [3, 0, 1], [3, 0, 1], [3, 1, 2], [3, 2, 4]] as const;

/** Every guarantee must hold, and a new client must get every key at the end. */
export const INSIDE = { notPromised: [], ending: "last" } as const;
/** Every guarantee must hold, and the world ends without that last client. */
export const UNFINISHED = { notPromised: [], ending: "none" } as const;
export const SMALL = { n: 3, keys: 1, clients: 3 } as const;
/** Refused workers retry soon. */
export const PATIENT = { waitMs: [0, 50], patient: 0.8 } as const;

/** Long and short locks, many of which are left to expire. */
export const LONG = {
  ttlMs: [60, 120],
  longTtlMs: 700,
  usedUp: 0.4,
  durationMs: 1_500,
  refusedIdleMs: 60,
} as const;
