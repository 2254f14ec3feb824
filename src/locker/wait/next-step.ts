/** Decides what a call does after a lost attempt. There is no clock, timer or I/O here; `acquire.ts` has those. */
import type { QuorumLockError, VoteReport } from "../../errors/errors.js";
import type { AcquireFailureReason } from "../../protocol/tally.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";

export type NextStep =
  /** Reject with an error that no other attempt could avoid. */
  | { readonly kind: "fail"; readonly error: QuorumLockError }
  | { readonly kind: "give-up" }
  /** The membership has turned out to be newer than the one that the attempt used. */
  | { readonly kind: "retry-now" }
  /** Retry without backoff once the cause of the loss is gone. Give up if that takes too long. */
  | { readonly kind: "await"; readonly remedy: Remedy }
  /** Join the backends' wait queues. That takes an attempt with a ticket, and the sooner the better. */
  | { readonly kind: "join-queue" }
  /** Back off or wait for a wake-up, but leave enough time for one more attempt. */
  | { readonly kind: "sleep"; readonly atMostMs: number }
  /** For a call that doesn't wait: let the rivals release their votes, and then retry. */
  | { readonly kind: "sleep-after-split"; readonly delayMs: number };

/**
 * - "recovery": a bootstrap or a repair, after which more backends can vote.
 * - "connections": the dials of members that had no connection yet.
 * - "replies": the late replies of servers that are only slow.
 */
export type Remedy = "recovery" | "connections" | "replies";

export interface Round {
  readonly startedAt: Instant;
  readonly tookMs: number;
  readonly votes: readonly VoteReport[];
}

/** The attempt that was just lost. */
export interface LostRound extends Round {
  readonly reason: AcquireFailureReason;
  readonly deadlineMs: number;
  /** See `LostAttempt`. */
  readonly problem: QuorumLockError | undefined;
  readonly wasMembershipStale: boolean;
  /** True if `LostAttempt.next` is defined. */
  readonly isRecovering: boolean;
  /** See `late-connections.ts` for these two. */
  readonly lackedConnections: boolean;
  readonly wasOnlySlow: boolean;
}

export interface CallState {
  readonly waitMs: number;
  readonly waitedMs: number;
  readonly quorum: number;
  /** The call doesn't wait, or its wait is shorter than one attempt may take. */
  readonly isOnlyChance: boolean;
  /** See `ResolvedAcquire`. */
  readonly asksOnce: boolean;
  /** How much longer a call without a wait may begin another attempt on slow servers. 0 for other calls. */
  readonly patienceMs: number;
  /** The call wants a turn, has no ticket yet, and some backends have wait queues. */
  readonly canJoinQueue: boolean;
  /** How many remedies the call has already awaited. */
  readonly remedies: number;
  /** The split votes that the call has already retried, oldest first. */
  readonly splits: readonly Round[];
}

const GIVE_UP: NextStep = { kind: "give-up" };
/** Retries after a remedy have no backoff, so this limit prevents a busy loop. */
const MAX_REMEDIES = 10;
/** Each round leaves fewer rivals, so a few retries are enough. */
const MAX_SPLIT_RETRIES = 6;
/** The rival that goes first needs up to one round trip for its random delay, and one for its attempt. */
const HEAD_START_ROUND_TRIPS = 2;
/** A lock counts as the same one if it has aged by this fraction of the time between two attempts. The rest is jitter. */
const STEADY_FRACTION = 0.75;

/** `random` is called at most once. */
export function nextStep(call: CallState, lost: LostRound, random: () => number): NextStep {
  if (lost.wasMembershipStale) return { kind: "retry-now" };
  if (lost.problem !== undefined) return { kind: "fail", error: lost.problem };

  const remedy = call.remedies < MAX_REMEDIES ? remedyFor(call, lost) : undefined;
  if (remedy !== undefined) return { kind: "await", remedy };
  if (call.asksOnce) return GIVE_UP;

  // Assume that the next attempt takes as long as this one did.
  const spareMs = call.waitMs - call.waitedMs - lost.tookMs - 1;
  if (spareMs <= 0) {
    return call.isOnlyChance && lost.reason === "contended" ? afterSplitVote(call, lost, random) : GIVE_UP;
  }

  const isHeld = lost.reason === "held" || lost.reason === "contended";
  return isHeld && call.canJoinQueue ? { kind: "join-queue" } : { kind: "sleep", atMostMs: spareMs };
}

/** A call with a positive `waitMs` needn't wait for connections or replies, since it retries for as long as it may. */
function remedyFor(call: CallState, lost: LostRound): Remedy | undefined {
  if (lost.isRecovering) return "recovery";
  if (lost.lackedConnections && call.waitMs === 0) return "connections";
  return lost.wasOnlySlow && call.patienceMs >= 1 ? "replies" : undefined;
}

/**
 * Suppose three hosts try a free lock at the same moment, and each gets one of three votes. If all of them gave up,
 * nobody would run the job. So even a call that doesn't wait retries after a random delay, as in a Raft election.
 */
function afterSplitVote({ splits, quorum }: CallState, lost: LostRound, random: () => number): NextStep {
  const previous = splits.at(-1);
  if (previous !== undefined && isHeldSteadily(previous, lost, quorum)) return GIVE_UP;

  // Half a round trip lets the rivals' releases arrive. The random part grows with each retry.
  const retries = splits.length + 1;
  const answered = lost.votes.filter(({ vote }) => vote === "held" || vote === "granted");
  const roundTripMs = Math.max(1, ...answered.map((vote) => vote.elapsedMs));
  const headStart = retries === 1 && !goesFirst(answered) ? HEAD_START_ROUND_TRIPS : 0;
  const delayMs = roundTripMs * (0.5 + headStart + retries * random());

  // Every call gets one retry, however slow the backends are. The last rival to release its votes may be the only one left.
  const hasTime = retries === 1 || retryingMs(splits, lost) + delayMs + roundTripMs <= lost.deadlineMs;
  return retries <= MAX_SPLIT_RETRIES && hasTime ? { kind: "sleep-after-split", delayMs } : GIVE_UP;
}

/**
 * Breaks the tie: the rival that got the vote of the first backend, by name, retries before the others. Random delays
 * alone take several rounds, and distant backends leave time for only one or two. If the rivals name their backends
 * differently, the random delays still separate them.
 */
function goesFirst(answered: readonly VoteReport[]): boolean {
  const [first] = [...answered].sort((a, b) => (a.backend < b.backend ? -1 : 1));
  return first?.vote === "granted";
}

/**
 * The time spent on retries so far. The first attempt doesn't count. Suppose A votes for us, B votes for a rival, and
 * C hangs. A new process can't tell a hung backend from a slow connection, so both rivals may wait for C until their
 * deadlines. If that left no time for a retry, neither would get the lock, although A and B are a quorum.
 */
function retryingMs([first]: readonly Round[], lost: Round): number {
  if (first === undefined) return 0;
  return elapsedMs(first.startedAt, lost.startedAt) + lost.tookMs - first.tookMs;
}

/**
 * True if a quorum still has the locks that it had one attempt earlier, as their remaining time has run down. The votes
 * of a split would have been released by now, so this is a holder that lacks one backend.
 */
function isHeldSteadily(earlier: Round, later: Round, quorum: number): boolean {
  const agedMs = STEADY_FRACTION * elapsedMs(earlier.startedAt, later.startedAt);
  const steady = later.votes.filter(({ backend, vote, remainingMs = Infinity }) => {
    const before = earlier.votes.find((each) => each.backend === backend && each.vote === "held");
    return vote === "held" && remainingMs <= (before?.remainingMs ?? 0) - agedMs;
  });
  return steady.length >= quorum;
}
