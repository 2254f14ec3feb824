/**
 * Decides whether a backend can vote, and if not, why. Errors, `locker.status()`, metrics, `check` and the
 * dashboard all build on {@link classify}, so the same evidence gives the same result. A locker passes its
 * latest replies, and `check` those of its own probes. The protocol never depends on the result.
 */
import type { BackendError, BackendErrorCode } from "../../errors/errors.js";

/**
 * - "duplicate": it is the same server as an earlier backend.
 * - "unreachable": it doesn't respond.
 * - "refused": it responds, but rejects these options, this user, or all writes.
 * - "quarantined": it may have lost locks, and doesn't vote yet.
 * - "blank": it has no membership, because it is new or has lost its data.
 */
export type BackendClass = "voting" | "quarantined" | "blank" | "refused" | "unreachable" | "duplicate";

export interface Evidence {
  readonly isDuplicate: boolean;
  /** The fault of its latest request, unless that only concerned one key. */
  readonly fault: BackendError | undefined;
  /** It answers reads, but a health check or a test lock has shown that it can't grant locks. */
  readonly rejectsWrites: boolean;
  readonly isQuarantined: boolean;
  readonly isBlank: boolean;
}

/** A server that is down alternates between these codes. */
const UNREACHABLE: ReadonlySet<BackendErrorCode | undefined> = new Set([
  "BACKEND_TIMEOUT",
  "BACKEND_NOT_CONNECTED",
  "BACKEND_DISCONNECTED",
  "BACKEND_UNRESPONSIVE",
]);

export function classify({
  isDuplicate,
  fault,
  rejectsWrites,
  isQuarantined,
  isBlank,
}: Evidence): BackendClass {
  if (isDuplicate) return "duplicate";
  if (isUnreachable(fault?.code)) return "unreachable";
  if (fault !== undefined || rejectsWrites) return "refused";
  if (isQuarantined) return "quarantined";
  return isBlank ? "blank" : "voting";
}

export function isUnreachable(code: BackendErrorCode | undefined): boolean {
  return UNREACHABLE.has(code);
}
