/**
 * The rules that keep a minimum hold, whose lock has no holder to restore it after a data loss.
 *
 * Suppose A, B and C store an hour's minimum hold, and A and B restart a minute apart. Their quarantines only
 * outlast leases, so they would soon grant the key again. A call with a minimum hold therefore applies the
 * quarantine's rule to its own length: **a server's grant only counts if the server has lost no data for the
 * length of the hold.** Such a server would still have any minimum hold that it has stored and that hasn't
 * ended. An earlier minimum hold is on a quorum, so every quorum of counted grants includes a server that
 * would have refused.
 *
 * A server that is too young may still reply "held", and that counts as ever.
 */
import { isEnough } from "./quorum.js";
import type { Tally, Vote } from "./tally.js";
import { elapsedMs, type Instant } from "./time.js";
import { grantedAtMs } from "./token.js";

/** What a call with a minimum hold asks of the servers. */
export interface MinHold {
  readonly lengthMs: number;
  /**
   * When the call began, if it is a try. A try stands for one period of a job, and must be skipped if a
   * minimum hold was in force then. So a try gains nothing from waiting until a server has become old enough.
   * A call that waits for the holder is only concerned with the time of its attempt.
   */
  readonly triedAt: Instant | undefined;
}

/** How a vote counts for an attempt that began at `sentAt`. `intactSince` is on the local clock too. */
export function voteForMinHold(
  vote: Vote,
  { lengthMs, triedAt }: MinHold,
  { intactSince, sentAt }: { readonly intactSince: Instant; readonly sentAt: Instant },
): Vote {
  if (vote.kind !== "granted" && vote.kind !== "quarantined") return vote;
  if (elapsedMs(intactSince, triedAt ?? sentAt) >= lengthMs) return vote;

  const quarantineLeftMs = vote.kind === "quarantined" ? vote.remainingMs : 0;
  const untilOldEnoughMs = Math.ceil(lengthMs - elapsedMs(intactSince, sentAt));
  return { kind: "young", remainingMs: Math.max(quarantineLeftMs, untilOldEnoughMs, 1) };
}

/** False if so many servers will still be too young after `waitLeftMs` that the others are no quorum. */
export function mayAgeInTime({ quorum, votes }: Tally, waitLeftMs: number): boolean {
  return isEnough(quorum, votes, (vote) => vote?.kind !== "young" || vote.remainingMs <= waitLeftMs);
}

/**
 * True if a try must no longer run its job. Suppose two hosts try at the same moment, and one is delayed
 * until the other's hold has ended. It finds the key free, although this period's job has run.
 */
export function isTooLate({ lengthMs, triedAt }: MinHold, now: Instant): boolean {
  return triedAt !== undefined && elapsedMs(triedAt, now) >= lengthMs;
}

/** A key is only overdue once it has been held for this much more than the minimum hold. */
const OVERDUE_FRACTION = 1 / 10;

/**
 * For how long the key has been locked, if that is well beyond the minimum hold, and otherwise undefined.
 * `slackMs` covers the clocks' skew and a late expiry. No decision about a lock depends on this.
 */
export function overdueAgeMs(
  { votes }: Tally,
  { lengthMs }: MinHold,
  { wallMs, slackMs }: { readonly wallMs: number; readonly slackMs: number },
): number | undefined {
  const agesMs = votes.map((vote) => {
    const fence = vote?.kind === "held" ? vote.holderFence : undefined;
    return fence === undefined ? undefined : wallMs - (grantedAtMs(fence, wallMs) ?? wallMs);
  });
  // An old lock on one server may be a leftover, beside the new holder's on the others.
  const known = agesMs.filter((ageMs) => ageMs !== undefined);
  const ageMs = known.length === 0 ? 0 : Math.min(...known);
  return ageMs > lengthMs * (1 + OVERDUE_FRACTION) + slackMs ? ageMs : undefined;
}
