/** The outcomes of an attempt. */
import { failureReason, type Tally } from "../../protocol/tally.js";
import { isEnough } from "../../protocol/quorum.js";
import type { Instant } from "../../protocol/time.js";
import type { VoteReport } from "../../errors/errors.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { EndpointSet } from "../endpoint/endpoint-set.js";
import type { AttemptLocks } from "./attempt-locks.js";
import type { QueueTrouble } from "./fan-out.js";

export type AttemptOutcome = { readonly kind: "won"; readonly grant: WonAttempt } | LostAttempt;

/** A lease keeps only the record of its locks, so that the attempt can be garbage-collected. */
export interface WonAttempt {
  /** Updated in place by late replies and by extensions. */
  readonly locks: AttemptLocks;
  readonly token: bigint;
  /** At most `maxValidityMs`, even for a long lock. */
  readonly ttlMs: number;
  readonly wonAt: Instant;
  readonly validUntil: Instant;
  readonly votes: () => readonly VoteReport[];
}

/** The result of a call that got its lock, perhaps after several attempts. */
export interface Acquired {
  readonly grant: WonAttempt;
  readonly attempts: number;
}

export interface LostAttempt {
  readonly kind: "lost";
  readonly tally: Tally;
  readonly votes: readonly VoteReport[];
  /** The endpoints whose wait queues the attempt has used. */
  readonly queues: EndpointSet;
  readonly queueTrouble: QueueTrouble;
  /**
   * If grants came in, and only the time limit kept them from winning: how long the attempt had taken by
   * then.
   */
  readonly tooLateMs: number | undefined;
  /**
   * How long after its time limit the attempt ended. It is negative or about 0 unless the process was
   * blocked.
   */
  readonly overrunMs: number;
  /**
   * True if the endpoint has granted by now, or has failed and so may have. Either way, it was sent a
   * release.
   */
  readonly mayHaveGranted: (endpoint: Endpoint) => boolean;
  /**
   * Resolves when a quorum has answered the acquire and its release, or all requests have ended. Sends
   * nothing.
   */
  readonly released: () => Promise<unknown>;
}

/** True if a quorum has replied, and another owner has the key on some of those backends. */
export function isRefusal({ tally }: LostAttempt): boolean {
  const reason = failureReason(tally);
  return reason === "held" || reason === "contended";
}

/**
 * True if only the time limit kept an attempt from winning. The first late grant already settles the attempt,
 * so the backends that haven't replied count as granting.
 */
export function wasTooLate(
  { quorum, winBefore }: Tally,
  votes: readonly VoteReport[],
  now: Instant,
): boolean {
  if (now < winBefore || !votes.some(({ vote }) => vote === "granted")) return false;
  return isEnough(quorum, votes, ({ vote }) => vote === "granted" || vote === "no-answer");
}
