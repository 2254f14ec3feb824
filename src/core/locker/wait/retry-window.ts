/**
 * The retries that don't depend on `waitMs`. That option says how long to wait for a holder, but some
 * attempts don't show whether there is one: the votes were split, the replies were late, or the locker wasn't
 * ready.
 *
 * So the servers get five seconds to give a clear answer. That time runs beside the wait, from the call's
 * first attempt. It starts over after each refusal during the wait, and after a delay that wasn't the
 * servers' fault: a dial, a survey or a blocked process.
 */
import type { VoteReport } from "../../errors/errors.js";
import { isSilence } from "../../errors/main-cause.js";
import { retryDelayMs } from "../../protocol/backoff.js";
import { isEnough } from "../../protocol/quorum.js";
import { failureReason } from "../../protocol/tally.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { nextDialEnds } from "../query/await-connections.js";
import { sleep, within, type Interruption } from "../time/interruption.js";
import { isRefusal, type LostAttempt } from "../vote/outcome.js";
import { HolderAge } from "./holder-age.js";

/** Bounds a call whose connections keep breaking, or whose process is always blocked. */
const MAX_DELAYS = 10;
/** An attempt that overruns its time limit by this much shows that the process was blocked. */
const BLOCKED_MS = 250;
/** They have had the time of a survey already. */
const RELEASE_WAIT_MS = 5;
/** Each round leaves fewer rivals, so a few retries are enough. */
const MAX_SPLITS = 6;
/** The rival that goes first needs up to one round trip for its random delay, and one for its attempt. */
const HEAD_START_ROUND_TRIPS = 2;

export class RetryWindow {
  since: Instant;
  readonly #core: LockerCore;
  readonly #interruption: Interruption;
  /** The dials, stalls and surveys so far. */
  #delays = 0;
  #retries = 0;
  #splits = 0;
  #holderAge: HolderAge | undefined;

  constructor(core: LockerCore, interruption: Interruption) {
    this.#core = core;
    this.#interruption = interruption;
    this.since = core.system.now();
  }

  leftMs(): number {
    return Math.max(0, this.#core.retryWindowMs - elapsedMs(this.since, this.#core.system.now()));
  }

  /**
   * Starts over if the attempt lacked a connection that is still being opened, or if this process was
   * blocked.
   */
  excuseDelay(lost: LostAttempt): void {
    const wasDelayed = lost.overrunMs > BLOCKED_MS || neededDials(this.#core, lost).length > 0;
    if (wasDelayed && this.#delays++ < MAX_DELAYS) this.#restart();
  }

  /**
   * Called before each further attempt of the wait. A long wait must leave a call no worse off than a new
   * call would be.
   */
  afterBackoff(lost: LostAttempt): void {
    this.#delays = 0;
    if (isRefusal(lost)) this.#restart();
  }

  /**
   * Waits for a survey, if the attempt has met blank servers or the client has stopped. Resolves to true if
   * the next attempt will fare better.
   */
  async awaitSurvey(lost: LostAttempt): Promise<boolean> {
    const { servers, endpoints, system } = this.#core;
    const hasStopped = servers.problem() !== undefined;
    const blank = isRefusal(lost) ? [] : endpoints.filter(({ index }) => lost.votes[index]?.vote === "blank");
    if ((!hasStopped && blank.length === 0) || this.#delays >= MAX_DELAYS) return false;

    const isStamped = (): boolean => blank.some((each) => each.blank === undefined);
    await within(system, Infinity, this.#interruption, servers.survey());
    if (servers.problem() !== undefined || !(hasStopped || isStamped())) return false;

    this.#delays++;
    this.#restart();
    // If the retry overtook the releases, it would be blocked by this attempt's own locks.
    await within(system, RELEASE_WAIT_MS, this.#interruption, lost.released());
    return true;
  }

  /**
   * For a call whose wait is over. Resolves to true when another attempt is due, or to false if the loss is
   * final.
   */
  async awaitRetry(lost: LostAttempt): Promise<boolean> {
    const core = this.#core;
    const reason = failureReason(lost.tally);
    if (reason === "contended") return this.#afterSplitVote(lost);
    if (reason === "held" || !mayStillAnswer(core, lost)) return false;

    const dialing = neededDials(core, lost);
    if (dialing.length > 0 && this.#delays <= MAX_DELAYS) {
      await nextDialEnds(core, dialing, this.#interruption);
      this.#restart();
    }

    // The retry must not join the servers' backlog, or run into the lost attempt's locks.
    await within(core.system, this.leftMs(), this.#interruption, lost.released());
    return this.#pause(retryDelayMs(this.#retries++, core.resolved.retry, core.system.random()));
  }

  #restart(): void {
    this.since = this.#core.system.now();
  }

  /**
   * Suppose three hosts try a free lock at the same moment, and each gets one of three votes. If all of them
   * gave up, nobody would run the callback. So they retry after a random delay, as in a Raft election.
   */
  async #afterSplitVote({ tally, votes }: LostAttempt): Promise<boolean> {
    const { system } = this.#core;
    // Rivals would have released their votes by now. If a quorum still has the same locks, the holder just
    // lacks a backend.
    const areSameLocks = (this.#holderAge ??= new HolderAge()).observe(tally, system.now()) > 0;
    const isHeld = areSameLocks && isEnough(tally.quorum, votes, ({ vote }) => vote === "held");
    if (isHeld || ++this.#splits > MAX_SPLITS) return false;

    // The rival with the vote of the first backend, by name, goes first. Half a round trip lets the others'
    // releases arrive.
    const answered = votes.filter(({ vote }) => vote === "held" || vote === "granted");
    const goesFirst = answered.toSorted((a, b) => (a.backend < b.backend ? -1 : 1))[0]?.vote === "granted";
    const headStart = this.#splits === 1 && !goesFirst ? HEAD_START_ROUND_TRIPS : 0;
    const roundTripMs = Math.max(1, ...answered.map((vote) => vote.elapsedMs));
    return this.#pause(roundTripMs * (0.5 + headStart + this.#splits * system.random()));
  }

  /** Resolves to false at once if no time is left. */
  async #pause(delayMs: number): Promise<boolean> {
    if (this.leftMs() < 1) return false;
    await sleep(this.#core.system, Math.min(delayMs, this.leftMs()), this.#interruption);
    return true;
  }
}

/** The endpoints that are being dialed, if the attempt has failed for lack of them. */
export function neededDials(core: LockerCore, lost: LostAttempt): readonly Endpoint[] {
  if (isRefusal(lost) || !mayStillAnswer(core, lost)) return [];
  return core.endpoints.filter((each) => each.pendingDial() !== undefined);
}

/** False if so many backends are down, rejecting requests or quarantined that the others can't decide. */
function mayStillAnswer({ endpoints, servers }: LockerCore, { votes }: LostAttempt): boolean {
  const isHopeful = (endpoint: Endpoint): boolean => {
    const { vote, code } = votes[endpoint.index] as VoteReport;
    if (vote !== "fault") return vote !== "quarantined";
    if (code === "BACKEND_TIMEOUT" && endpoint.isConnected) return true;
    const lackedConnection = code === "BACKEND_TIMEOUT" || code === "BACKEND_NOT_CONNECTED";
    return (
      lackedConnection && (endpoint.pendingDial() !== undefined || endpoint.connection()?.kind === "open")
    );
  };
  // A survey has just failed to stamp the blank servers. Another can only succeed if nothing but slowness was
  // in its way.
  const mayBeStamped = endpoints.every(({ fault }) => fault === undefined || isSilence(fault));
  return servers.areEnough((each) => isHopeful(each) && (each.blank === undefined || mayBeStamped));
}
