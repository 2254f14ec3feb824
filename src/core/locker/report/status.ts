/** A snapshot of what a locker knows. Reading it sends no requests. */
import { isAfterEviction } from "../../protocol/metadata-format.js";

/**
 * - "voting": it responded to the last request, and is ready to grant locks.
 * - "quarantined": it responded, but may have lost its data and grants no locks yet.
 * - "faulty": it is unreachable or rejects locks, it is set up for other backends, or it is the same server
 *   as another backend.
 * - "unknown": this locker hasn't seen it reply to a lock request yet, has been waiting for its reply for
 *   seconds, or last saw a fault or quarantine that may have ended since.
 */
export type BackendState = "voting" | "quarantined" | "faulty" | "unknown";

/** The status of one backend, based on its latest responses. */
export interface BackendStatus {
  readonly backend: string;
  readonly state: BackendState;
  /** Set while the backend is quarantined because it has evicted keys. */
  readonly cause?: "eviction";
  /** How long the last measured operation took, in milliseconds. Undefined before the first response. */
  readonly latencyMs: number | undefined;
}

/** How many backends the locker lists, and how many of them a lock needs. */
export interface ServersStatus {
  readonly count: number;
  readonly quorum: number;
}

/** The `cause` of a quarantine, for a status, a vote or an event. @internal */
export function causeOf(
  quarantine: { readonly incarnation: string } | undefined,
): Pick<BackendStatus, "cause"> {
  return isAfterEviction(quarantine?.incarnation) ? { cause: "eviction" } : {};
}
