/** The types of everything that a locker reports: events, and the calls to its own exporters. */
import type { BackendError, LossReason, RejectionCode, VoteReport } from "../../errors/errors.js";
import { labelOf, secretOf } from "../../protocol/owner.js";
import type { Lease, LeaseJson, ReleaseOutcome } from "../lease.js";
import { shortHash } from "../short-hash.js";
import type { Warning } from "./warning.js";
import type { AcquireFailureReason } from "../../protocol/tally.js";

/** The fields that all lease events share. */
export interface LeaseEvent {
  readonly key: string;
  readonly token: number;
  /**
   * The first eight hex digits of the SHA-256 hash of the owner id. The id itself is secret, since anyone who
   * knows it can release the lock.
   */
  readonly ownerHash: string;
  /** The holder's `label` option. */
  readonly label: string | undefined;
}

/** The events of a locker, by name. All durations are in milliseconds. */
export interface LockerEvents {
  /** A lease was granted. */
  readonly acquired: LeaseEvent & {
    readonly validityMs: number;
    readonly waitedMs: number;
    readonly attempts: number;
    readonly votes: readonly VoteReport[];
  };
  /** An `acquire` or `tryAcquire` didn't get the lock. */
  readonly acquireFailed: {
    readonly key: string;
    readonly reason: AcquireFailureReason;
    readonly waitedMs: number;
    readonly attempts: number;
    readonly votes: readonly VoteReport[];
  };
  /** A lease was extended. */
  readonly extended: LeaseEvent & { readonly remainingMs: number; readonly votes: readonly VoteReport[] };
  /** An extension failed, but the lease is still valid. Automatic renewal will retry. */
  readonly atRisk: LeaseEvent & { readonly remainingMs: number; readonly votes: readonly VoteReport[] };
  /**
   * A lease ended before it was released. If an outage was the cause, `outage` describes it. Not
   * emitted for a lock from `acquire` or `tryAcquire` with `keepAlive: false` that is left to expire.
   */
  readonly lost: LeaseEvent & {
    readonly reason: LossReason;
    readonly heldMs: number;
    readonly outage?: string;
  };
  /**
   * A guard has rejected a call under a lease of this locker. `code` is that of its error: `STALE_TOKEN`
   * (with `highest`), `ROLLED_BACK` for an ended lease or an old snapshot, `GUARD_BLOCKED`, `MARK_CORRUPT` or
   * `DOCUMENT_MISSING`.
   */
  readonly writeRejected: LeaseEvent & { readonly code: RejectionCode; readonly highest?: number };
  /** A release has finished. */
  readonly released: LeaseEvent & { readonly outcome: ReleaseOutcome; readonly heldMs: number };
  /** A backend failed. Emitted once per outage, and again if a fault occurs that requires operator action. */
  readonly backendError: { readonly backend: string; readonly error: BackendError };
  /** A backend that was failing works again, although it may still be in quarantine. */
  readonly backendRecovered: { readonly backend: string };
  /**
   * A backend may have lost its data, and grants no locks for `remainingMs`. Emitted once per loss. `cause`
   * is set if it has evicted keys.
   */
  readonly backendQuarantined: {
    readonly backend: string;
    readonly remainingMs: number;
    readonly cause?: "eviction";
  };
  /**
   * Something needs attention. Without a listener for this event or a logger, a warning goes to
   * `process.emitWarning`.
   */
  readonly warning: Warning;
}

/** The events, and what only goes to the log. @internal */
export interface Reports extends LockerEvents {
  /** A backend's reply counts as a vote again, after a fault or a quarantine that was reported. */
  readonly backendVoting: { readonly backend: string };
  /**
   * This locker has set up a blank backend. The name keeps the word "stamped" for that, because it is a
   * public value in the log.
   */
  readonly backendStamped: { readonly backend: string };
  /** An operator has force-released a lock. */
  readonly forceReleased: {
    readonly key: string;
    /** True if any backend had a lock. */
    readonly released: boolean;
    readonly votes: readonly VoteReport[];
  };
  /** An operator has raised a key's next fencing token. */
  readonly tokenRaised: {
    readonly key: string;
    readonly token: number;
    readonly votes: readonly VoteReport[];
  };
  /** An operator has quarantined a backend. */
  readonly quarantineStarted: { readonly backend: string; readonly remainingMs: number };
}

export type LockerEventName = keyof LockerEvents;

/**
 * The method by which our exporters add a {@link LockObserver} to a locker. `Symbol.for`, since the two may
 * come from different copies of this package. @internal
 */
export const OBSERVE: unique symbol = Symbol.for("quorum-lock.observe");

/** Adds an observer to a locker, and returns a function that removes it. @internal */
export function observeLocker(locker: object, observer: LockObserver): () => void {
  return (locker as { [OBSERVE](observer: LockObserver): () => void })[OBSERVE](observer);
}

/**
 * Observes every lock of a locker, for metrics and traces. Its methods run while the caller waits, so they
 * must be fast. Errors that they throw are ignored. @internal
 */
export interface LockObserver {
  /** A lock was acquired, `waitedMs` after the call. A leader keeps its lock for as long as it runs. */
  acquired(lease: ObservedLease, waitedMs: number, isLeader: boolean): void;
  /** A call failed `waitedMs` after it began. `error` is what `acquire` rejects with. */
  failed(key: string, error: unknown, waitedMs: number): void;
  /** A lease was released or lost. Called once per lease. */
  ended(lease: ObservedLease, end: LeaseEnd, heldMs: number): void;
  /** A guard has rejected a call under a lease. */
  rejected?(lease: ObservedLease, code: RejectionCode): void;
}

/** Every call about one lease gets the same object. */
export type ObservedLease = Pick<Lease, "key" | "token">;

/** How a lease ended: "released", which includes being left to expire, or the reason why it was lost. */
export type LeaseEnd = Exclude<LeaseJson["state"], "held">;

export function shownOwner(owner: string): Pick<LeaseEvent, "ownerHash" | "label"> {
  return { ownerHash: ownerHash(owner), label: labelOf(owner) };
}

/** The first eight hex digits of the SHA-256 of the owner's secret. */
export function ownerHash(owner: string): string {
  return shortHash(secretOf(owner));
}
