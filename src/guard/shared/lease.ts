/** The lease that a guard checks, and what the guards share. */
import { GuardBlockedError, InvalidOptionError, LeaseLostError } from "../../core/errors/errors.js";
import { checkKey } from "../../core/options/keys.js";
import { MAX_FENCE, tokenIn } from "../../core/protocol/token.js";
import { LEADERSHIP, type Leadership } from "../../core/runtime/leadership.js";

/**
 * The part of a lease that a guard needs. It may come from another process.
 *
 * Every guard refuses a lease that has ended: with `STALE_TOKEN` if a newer holder has passed, and otherwise
 * with `ROLLED_BACK`. **To record work that has already happened, such as a charge, pass a plain `{ key,
 * token }`.** The guard then checks only the token, and reports no rejection to the locker.
 */
export interface LeaseLike {
  readonly key: string;
  /** Also a bigint or a decimal string, which is how database drivers return a 64-bit column. */
  readonly token: number | bigint | string;
}

/** The part of a lease on an array of keys that a guard needs. */
export interface MultiLeaseLike {
  /** The token of each key. There must be at least one. */
  readonly tokens: ReadonlyMap<string, LeaseLike["token"]>;
}

/** A {@link LeaseLike} whose token has been validated. */
export interface CheckedLease {
  readonly key: string;
  readonly token: number;
}

/** One for each key, sorted by key. */
export type CheckedLeases = readonly [CheckedLease, ...CheckedLease[]];

/**
 * Throws `INVALID_KEY` or `INVALID_OPTION`. `forSeveralKeys` tells the holder of a lease on an array of keys
 * what to do instead. It must not advise one call for each key: a newer holder could then reject a transfer's
 * credit after its debit had been written.
 */
export function checkLease(lease: LeaseLike, forSeveralKeys: string): CheckedLease {
  if (isMultiLease(lease)) {
    const [rule, got] = ["a lease on a single key", "a lease on an array of keys"];
    const message = `this guard needs ${rule}; got ${got}. ${forSeveralKeys}. If there is only one key, lock key instead of [key]`;
    throw new InvalidOptionError("lease", rule, got, message);
  }
  return checkKeyAndToken(lease);
}

function checkKeyAndToken(lease: LeaseLike): CheckedLease {
  if (typeof lease !== "object" || lease === null) {
    // If the caller has forgotten the lease, this is a statement, which may contain a secret.
    const got = typeof lease === "string" ? "a string" : lease;
    throw new InvalidOptionError("lease", "a lease, or an object with its key and token", got);
  }
  const key = checkKey(lease.key);
  const token = tokenIn(lease.token);
  if (token !== undefined) return { key, token };
  const rule = `a whole number from 0 to ${MAX_FENCE}, as a number, a bigint or a decimal string`;
  throw new InvalidOptionError("lease.token", rule, lease.token);
}

/**
 * Like {@link checkLease}, for one key or several. Without a fixed order, two transfers could deadlock on
 * their marks.
 */
export function checkLeases(lease: LeaseLike | MultiLeaseLike): CheckedLeases {
  if (!isMultiLease(lease)) return [checkKeyAndToken(lease)];

  const [first, ...others] = (lease.tokens instanceof Map ? [...lease.tokens] : [])
    .map(([key, token]) => checkKeyAndToken({ key, token }))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
  if (first !== undefined) return [first, ...others];
  throw new InvalidOptionError(
    "lease.tokens",
    "a Map with at least one key (skip the transaction for an empty batch)",
    lease.tokens,
  );
}

export function isMultiLease(lease: unknown): lease is MultiLeaseLike {
  const { token, tokens } = Object(lease) as Record<string, unknown>;
  return token === undefined && tokens !== undefined;
}

/** One statement locks all marks, and the server doesn't say which of them it has waited for. */
export function blockedError([first, ...others]: CheckedLeases, advice: string, cause: unknown): Error {
  const which = others.length === 0 ? "" : `It may be any of the lease's ${others.length + 1} keys. `;
  return new GuardBlockedError(first.key, which + advice, cause);
}

/** Why a guard refuses a lease, in the words of its `ROLLED_BACK` error. */
export interface Stop {
  readonly why: string;
  readonly todo: string;
  readonly cause: unknown;
}

/** What our own leases have beyond a key and a token. */
interface LiveLease {
  readonly remainingMs?: number;
  readonly signal?: AbortSignal;
  assertHeld?(): void;
}

const STOP_ADVICE =
  "If the work is still due, acquire the lock again. " +
  "To record work that has already happened, pass { key, token } instead of the lease, or { tokens } for several keys";

/** Undefined while the lease is valid, even if its signal has aborted, and for a plain `{ key, token }`. */
export function endOf(lease: object): Stop | undefined {
  // A real lease reads the clock, because after a pause the timer that aborts its signal may not have fired
  // yet. A copy, as from JSON, only has the `remainingMs` of some earlier moment.
  const isCopy = Object.getOwnPropertyDescriptor(lease, "remainingMs")?.value !== undefined;
  if (isCopy || (lease as LiveLease).remainingMs !== 0) return undefined;
  return { why: "its lease has ended", todo: STOP_ADVICE, cause: causeOfEnd(lease) };
}

/** A signal keeps its first reason, such as a timeout, which would hide a later loss from `isLockLost`. */
function causeOfEnd(lease: LiveLease): unknown {
  const reason: unknown = lease.signal?.reason;
  try {
    if (!(reason instanceof LeaseLostError)) lease.assertHeld?.();
    return reason;
  } catch (error) {
    const wasReleased = error instanceof LeaseLostError && error.reason === "released";
    return wasReleased ? (reason ?? error) : error;
  }
}

/**
 * Why a guarded transaction has to stop: its lease has ended, or its signal has aborted.
 *
 * A leader that is asked to stop may still run single statements for a moment, which can't stop halfway.
 * Otherwise a relay that had sent a message couldn't delete it from its outbox, and the next leader would
 * send it again.
 */
export function stopOf(lease: object, isOneStatement = false): Stop | undefined {
  const end = endOf(lease);
  const { signal } = lease as LiveLease;
  if (end !== undefined || signal?.aborted !== true) return end;

  const leadership = leadershipOf(lease);
  if (isOneStatement && signal === leadership?.signal && leadership.mayFinishStep()) return undefined;
  return { why: "its lease's signal has aborted", todo: STOP_ADVICE, cause: signal.reason };
}

/** Undefined unless this is the lease of a leader. */
export function leadershipOf(lease: object): Leadership | undefined {
  return (lease as { [LEADERSHIP]?: Leadership })[LEADERSHIP];
}
