/** Who asks for a lock. Apart from its options, this is all that makes one acquire differ from another. */
export interface CallKind {
  /**
   * Who ends the lease.
   * - "application": no call is left that could reject after a loss, so the locker warns instead.
   * - "callback": its call rejects after a loss.
   * - "library": the user never releases it, so there is nothing to warn about.
   */
  readonly heldBy: "application" | "callback" | "library";
  /**
   * When a closing locker stops serving it (`locker/lease/drain.ts`): as soon as the drain starts, once the
   * leases from before the drain have ended, or only at the very end.
   */
  readonly servedUntil: "drain" | "drained" | "close";
  /**
   * - "in-turn": it waits in every queue.
   * - "standby": it may wait for months, so it takes no ticket, and polls slowly.
   * - "urgent": its attempts need no slot. A locker must only make one such call at a time.
   */
  readonly waits: "in-turn" | "standby" | "urgent";
  /** Whether its error says who has the lock, which may take a request. */
  readonly namesHolder: boolean;
}

export type CallKindName =
  | "manual"
  | "callback"
  | "leader"
  | "leaderCommand"
  | "readiness"
  | "internal"
  | "permitTry"
  | "permitLine";

export const CALL_KINDS: Readonly<Record<CallKindName, CallKind>> = {
  /** `acquire` and `tryAcquire`. */
  manual: { heldBy: "application", servedUntil: "drained", waits: "in-turn", namesHolder: true },
  /** `withLock`, `withPermit`, `withRead` and `withWrite`. */
  callback: { heldBy: "callback", servedUntil: "drained", waits: "in-turn", namesHolder: true },
  /** `runAsLeader`. */
  leader: { heldBy: "library", servedUntil: "drain", waits: "standby", namesHolder: true },
  /** `quorum-lock run --leader`. */
  leaderCommand: { heldBy: "callback", servedUntil: "drained", waits: "standby", namesHolder: true },
  /** Behind a burst of calls, its test lock would time out on every replica at once. */
  readiness: { heldBy: "library", servedUntil: "drain", waits: "urgent", namesHolder: false },
  /** A lock whose loss does no harm: the gate of a read/write lock, or that of an operator's command. */
  internal: { heldBy: "library", servedUntil: "drained", waits: "in-turn", namesHolder: true },
  /** The try of one permit, or of one reader's slot. */
  permitTry: { heldBy: "library", servedUntil: "drained", waits: "in-turn", namesHolder: false },
  /** A line asks on behalf of several calls, each of which obeys a drain by itself. */
  permitLine: { heldBy: "library", servedUntil: "close", waits: "in-turn", namesHolder: false },
};
