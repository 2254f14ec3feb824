/**
 * Hedged fan-out: an attempt first asks a quorum, and the other members a little later if the lock is still
 * wanted then, or at once after a refusal. The answers of the others would cost as much as those that count.
 * To them it looks like a slow network, so the protocol is the same
 * (`docs/internals/decisions.md`).
 *
 * Sources: "thrifty" operation in Paxos (Moraru, Andersen, Kaminsky, 2013); hedged requests (Dean, Barroso:
 * The Tail at Scale, 2013).
 */
import { after, instant, type Instant, type Timer } from "../../protocol/time.js";
import type { MembershipTracker } from "./tracker.js";
import type { LockerParts } from "./parts.js";
import type { Endpoint } from "../endpoint/endpoint.js";

export interface Hedged {
  /** Asks the other members too, unless the lock is not wanted any more. */
  askDeferred(): void;
}

/** The members that an attempt has not asked yet. */
export interface Deferral {
  /** Bit i stands for member i. */
  readonly deferred: number;
  /** Undefined once the attempt has asked them or is over, so that it can be collected. */
  attempt: Hedged | undefined;
}

/** Returns the members that an attempt need not ask yet; undefined when it must ask all. */
export type Hedging = (attempt: Hedged, deadlineMs: number) => Deferral | undefined;

/** The highest latency of a near backend. With farther ones all are asked, and the quickest decide. */
const NEAR_MS = 5;
/** A member is slow when it takes this much more than twice the latency of the quickest. Less is chance. */
const SLOWER_MS = 1;
/** With this many requests in flight per member of the quorum, load may cause a higher latency. */
const BUSY = 64;
const MAX_BUSY_MS = 25;
/** The deferred members are asked after one to two times this, in milliseconds. */
const LATER_MS = 10;
/** With a shorter deadline the deferred members could not answer in time. */
const MIN_DEADLINE_MS = 4 * LATER_MS;
/** An attempt asks all members at once at this interval, in milliseconds, to notice those that died. */
const ALL_EVERY_MS = 1_000;

export function createHedging(
  { resolved, endpoints, quorum, system }: LockerParts,
  membership: MembershipTracker,
): Hedging {
  const deferrable = endpoints.length - quorum;
  /** The present choice, for all attempts of about the same time, so that their requests travel together. */
  let deferred = 0;
  let turn = 0;
  let allDueAt = instant(0);
  let young: Deferral[] = [];
  let old: Deferral[] = [];
  let timer: Timer | undefined;

  /** Chooses slow members, or else those whose turn it is; none while a member may not vote. */
  function choose(): void {
    const now = system.now();
    // While the servers of the locker are not those that decide, or not yet, all of them are asked.
    if (!membership.allVote || membership.quorum !== quorum) return;
    if (!endpoints.every((endpoint) => endpoint.isVoting() && !isLate(endpoint, now))) return;
    if (now >= allDueAt) {
      allDueAt = after(now, ALL_EVERY_MS);
      return;
    }
    turn++;
    const inTurn = endpoints.map((_, i) => endpoints[(i + turn) % endpoints.length] as Endpoint);
    const slowMs = SLOWER_MS + 2 * Math.min(...endpoints.map((endpoint) => endpoint.latencyMs));
    const isSlow = (endpoint: Endpoint): boolean => endpoint.latencyMs > slowMs;
    const slowFirst = [...inTurn.filter(isSlow), ...inTurn.filter((endpoint) => !isSlow(endpoint))];
    const slowestMs = Math.max(...slowFirst.slice(deferrable).map((endpoint) => endpoint.latencyMs));
    if (slowestMs > (isBusy() ? MAX_BUSY_MS : NEAR_MS)) return;
    for (const { index } of slowFirst.slice(0, deferrable)) deferred |= 1 << index;
  }

  function isBusy(): boolean {
    let inFlight = 0;
    for (const endpoint of endpoints) inFlight += endpoint.inFlight;
    return inFlight >= BUSY * quorum;
  }

  function pass(): void {
    timer = undefined;
    const due = old;
    old = young;
    young = [];
    deferred = 0;
    if (old.length > 0) arm();
    for (const { attempt } of due) attempt?.askDeferred();
  }

  function arm(): void {
    timer ??= system.startTimer("watch", LATER_MS, pass);
  }

  return (attempt, deadlineMs) => {
    if (resolved.fanOut === "all" || deferrable === 0 || deadlineMs < MIN_DEADLINE_MS) return undefined;
    if (deferred === 0) choose();
    if (deferred === 0) return undefined;
    const deferral: Deferral = { deferred, attempt };
    young.push(deferral);
    arm();
    return deferral;
  };
}

/** True when an answer is clearly later than the last one, since the member may hang. */
function isLate(endpoint: Endpoint, now: Instant): boolean {
  return endpoint.awaitedMs(now) > NEAR_MS + 2 * endpoint.latencyMs;
}
