/** How long a request and an attempt may take. All durations are in milliseconds. */

/**
 * See {@link maxAttemptMs}. This is part of the stored format, although no record states it: each client relies on the
 * value of all others, so raising it would be unsafe during a rolling upgrade. It is not a timeout.
 */
const MAX_ATTEMPT_MS = 2_000;
/** The longest wait for a reply, regardless of the TTL, unless the backends are known to be slower. */
export const MAX_REQUEST_DEADLINE_MS = 2_000;
/** Longer than a virtual machine stands still when it is migrated, and shorter than an HTTP client usually waits. */
const OUTAGE_MS = 5_000;
/** The largest fraction of a TTL that may be spent waiting for replies. The holder needs the rest. */
const MAX_ANSWERS_PART = 3 / 4;

/** A backend in a client's list. */
interface Listed {
  readonly capabilities: { readonly durable: boolean };
}

/**
 * The time for one backend to answer before it counts as a fault: a fifth of the TTL, at most {@link
 * MAX_REQUEST_DEADLINE_MS}. An attempt with a hung backend then still leaves most of the TTL to the holder.
 */
export function requestDeadlineMs(ttlMs: number): number {
  return Math.min(ttlMs / 5, MAX_REQUEST_DEADLINE_MS);
}

/**
 * The deadline for distant backends: twice `slowMs`, the peak latency of the slowest backend in a quorum, provided
 * that a quarter of the TTL remains for the holder. Pass Infinity if no latency is known yet, which allows
 * {@link MAX_REQUEST_DEADLINE_MS}.
 */
export function adaptiveDeadlineMs(ttlMs: number, slowMs: number): number {
  const wantedMs = slowMs === Infinity ? MAX_REQUEST_DEADLINE_MS : 2 * slowMs;
  return Math.max(requestDeadlineMs(ttlMs), Math.min(wantedMs, ttlMs * MAX_ANSWERS_PART));
}

/**
 * The longest time from an attempt's first request to its win, regardless of its TTL. See {@link lateVoteMs} for the
 * exception.
 *
 * Recovery from data loss depends on this bound. A grant that a backend has lost can't contribute to a win after
 * this time, so the backend may then restore other leases' locks (`mayRestoreLocks` in `metadata.ts`).
 */
export function maxAttemptMs(maxValidityMs: number): number {
  return Math.min(MAX_ATTEMPT_MS, maxValidityMs / 2);
}

/**
 * For how long a vote is awaited and counts, if that is longer than the usual deadline and {@link maxAttemptMs}. It is 0
 * unless the client lists one durable server.
 *
 * Such a client can only win if that server is the whole quorum. Its grant then decides the attempt, and a late reply is
 * the same as a prompt one whose holder is paused at once. Every rule already allows for such a holder, except the
 * bootstrap pause, which needs its heartbeat. Suppose a lone Redis grants a key and restarts empty. A new client bootstraps
 * it and gets the key, and then the first reply arrives. So the server must be durable.
 *
 * A lease counts from its request, and its renewal will be just as slow, so a grant that takes more than half of the TTL
 * can't be kept. If nobody renews the lease, its holder has chosen the TTL by its work, and needs most of it.
 */
export function lateVoteMs(
  listed: readonly Listed[],
  { ttlMs, isRenewed }: { readonly ttlMs: number; readonly isRenewed: boolean },
): number {
  if (!isOneDurableServer(listed)) return 0;
  return isRenewed ? ttlMs / 2 : ttlMs / 5;
}

/** For how long after its request a vote counts, given the results of {@link maxAttemptMs} and {@link lateVoteMs}. */
export function voteWindowMs(attemptMs: number, lateMs: number): number {
  return Math.max(attemptMs, lateMs);
}

export function isOneDurableServer(listed: readonly Listed[]): boolean {
  return listed.length === 1 && listed.every(({ capabilities }) => capabilities.durable);
}

/**
 * Like {@link lateVoteMs}, for a renewal. If the server is known to be so slow that `deadlineMs` is longer, a second try
 * could not finish before the lease expires, so the first one counts for that long.
 */
export function lateRenewalMs(lateMs: number, deadlineMs: number): number {
  return lateMs === 0 ? 0 : Math.max(lateMs, deadlineMs);
}

/** The silence after which a backend counts as being in an outage, and no longer as slow. It is not a safety bound. */
export function outageMs(maxValidityMs: number): number {
  return Math.min(OUTAGE_MS, maxValidityMs / 2);
}
