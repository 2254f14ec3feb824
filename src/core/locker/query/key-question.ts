/**
 * Implements `isLocked` and `getHolder`: reads one key on all backends, and answers as soon as the replies
 * allow.
 */
import type { Holder } from "../../errors/errors.js";
import {
  bootstrapPauseMs,
  isQuarantineBinding,
  mayHaveJustRestarted,
  needsBootstrapPause,
} from "../../protocol/bootstrap-pause.js";
import { lockVerdict, type LockVerdict } from "../../protocol/lock-verdict.js";
import { labelOf } from "../../protocol/owner.js";
import type { Instant } from "../../protocol/time.js";
import type { PeekReply } from "../../store/backend.js";
import type { LockerCore } from "../core.js";
import { NO_ENDPOINTS } from "../endpoint/endpoint-set.js";
import { Deadline } from "../time/deadline.js";
import { either, sleep, throwIfInterrupted, within, type Interruption } from "../time/interruption.js";
import { grantedAt } from "./holders.js";
import { questionError } from "./question-error.js";
import type { Asker, QuestionQueue } from "./question-queue.js";
import { asCounted, sightingsOf, type Reading } from "./read-keys.js";

/** The result of `locker.getHolder`. */
export interface LockHolder extends Pick<Holder, "heldSince"> {
  /**
   * The holder's `label` option. By default, its host name and process id. Undefined if the stored one is
   * unreadable.
   */
  readonly label: string | undefined;
  /**
   * The holder's fencing token. Undefined unless a quorum confirms it, as after `raiseToken` or in some
   * outages.
   */
  readonly token: number | undefined;
  /** Roughly how many milliseconds remain until the lock expires, unless its holder renews it. */
  readonly remainingMs: number;
}

export class KeyQuestion {
  readonly #core: LockerCore;
  readonly #queue: QuestionQueue;
  readonly #asker: Asker;
  readonly #interruption: Interruption;
  readonly #startedAt: Instant;
  /** The latest round's reply from each endpoint, if it has arrived. */
  #readings: readonly (Reading | undefined)[] = [];

  constructor(core: LockerCore, queue: QuestionQueue, asker: Asker) {
    this.#core = core;
    this.#queue = queue;
    this.#asker = asker;
    this.#interruption = either(core.closing, asker.signal);
    this.#startedAt = core.system.now();
  }

  async isLocked(): Promise<boolean> {
    const { kind } = await this.#decide();
    if (kind === "unknown") throw this.#error();
    return kind !== "free";
  }

  async holder(): Promise<LockHolder | undefined> {
    const verdict = await this.#decide();
    if (verdict.kind === "unknown") throw this.#error();
    if (verdict.kind === "free") return undefined;

    const [holder, rival] = verdict.kind === "held" ? [verdict.holder] : verdict.holders;
    if (holder === undefined || rival !== undefined)
      throw this.#error(
        "the backends that have replied name different owners, and any of them may be the holder",
      );

    const { owner, token, fence, remainingMs } = holder;
    return {
      label: labelOf(owner),
      token: token === undefined ? undefined : Number(token),
      heldSince: grantedAt(fence, this.#core.system.wallMs()),
      remainingMs: Math.floor(remainingMs),
    };
  }

  async #decide(): Promise<LockVerdict> {
    const { membership, resolved, clockBounds, system } = this.#core;
    let verdict = await this.#ask();
    // A new locker only trusts a spare's reply if it knew the deployment when it asked.
    if (verdict.kind === "unknown" && membership.view.stale !== NO_ENDPOINTS) verdict = await this.#ask();
    if (verdict.kind !== "unknown" || !this.#statuses()?.some(isEmpty)) return verdict;

    // Empty servers have no membership, and a question must not bootstrap them. It follows the same rules
    // instead: if a lease is still valid, its holder repairs the servers during the pause. A bootstrap in
    // progress finishes by then too.
    const didLookNew = this.#lookNew();
    const stores = resolved.backends.map(({ capabilities }) => capabilities);
    if (didLookNew && !needsBootstrapPause(resolved.deployment.restartGuard, stores)) return { kind: "free" };

    const wasFree = this.#isFreeBesideEmptyServers();
    await sleep(system, bootstrapPauseMs(resolved.deployment, clockBounds.driftPpm), this.#interruption);
    verdict = await this.#ask();
    const isFree = (didLookNew && this.#lookNew()) || (wasFree && this.#isFreeBesideEmptyServers());
    return verdict.kind === "unknown" && isFree ? { kind: "free" } : verdict;
  }

  /** One round of requests. Rejects with `CLOSED` or `ABORTED`. */
  async #ask(): Promise<LockVerdict> {
    const { endpoints, closing, system } = this.#core;
    const { key, signal } = this.#asker;
    throwIfInterrupted(closing, key, signal);

    const readings = endpoints.map((): Reading | undefined => undefined);
    this.#readings = readings;
    let isOver = false;
    let patience: Deadline | undefined;
    const caller = { hasGivenUp: () => isOver };
    // An endpoint that is still connecting owes no reply, so it would never be overdue.
    const overdueInMs = (): number =>
      Math.max(
        0,
        ...endpoints
          .filter((each) => readings[each.index] === undefined && each.isConnected)
          .map((each) => each.overdueInMs(system.now())),
      );

    const decided = new Promise<LockVerdict>((resolve, reject) => {
      const onReading = (index: number, reading: Reading): void => {
        if (isOver) return;
        readings[index] = reading;
        const verdict = this.#verdict();
        if (isFinal(verdict) || !readings.includes(undefined)) return resolve(verdict);
        if (verdict.kind === "unknown") return;

        // A quorum has answered. The other backends may expose an orphan or confirm the token, unless they
        // are down.
        const wait = { since: system.now(), deadlineMs: overdueInMs(), moreMs: overdueInMs };
        patience ??= new Deadline(system, wait, () => resolve(this.#verdict()));
      };
      for (const endpoint of endpoints) {
        const reading = this.#queue.read(endpoint, key, caller);
        reading.then((each) => onReading(endpoint.index, each)).catch(reject);
      }
    });

    try {
      await within(system, Infinity, this.#interruption, decided);
      throwIfInterrupted(closing, key, signal);
      return await decided;
    } finally {
      isOver = true;
      patience?.cancel();
    }
  }

  #verdict(): LockVerdict {
    const verdict = lockVerdict(...sightingsOf(this.#core, this.#counted()));
    // Suppose A is in use, and B and C were bootstrapped as a test. They are a quorum, but not the one that
    // has the lock.
    const mayBeHeldElsewhere = verdict.kind === "free" && !this.#core.membership.view.isSplitBrainRuledOut;
    return mayBeHeldElsewhere ? { kind: "unknown" } : verdict;
  }

  #counted(): readonly (Reading | undefined)[] {
    return this.#core.endpoints.map((endpoint) => {
      const reading = this.#readings[endpoint.index];
      return reading && asCounted(this.#core, endpoint, reading);
    });
  }

  /** Undefined unless every backend has replied. */
  #statuses(): readonly PeekReply[] | undefined {
    const statuses = this.#readings.flatMap((each) => (each?.kind === "reply" ? [each.reply.status] : []));
    return statuses.length === this.#readings.length ? statuses : undefined;
  }

  /**
   * True if all backends are empty, and a client that bootstrapped them wouldn't have to wait out a
   * quarantine.
   */
  #lookNew(): boolean {
    const { deployment, backends } = this.#core.resolved;
    const mustWait = (status: PeekReply, i: number): boolean => {
      if (status.kind === "in-service" || deployment.restartGuard === "off") return false;
      const { capabilities } = backends[i] as (typeof backends)[number];
      return (
        isQuarantineBinding(deployment.restartGuard, undefined) ||
        mayHaveJustRestarted(capabilities, status, deployment)
      );
    };
    const hasLock = this.#readings.some(
      (each) => each?.kind === "reply" && each.reply.record.lock !== undefined,
    );
    return (
      !hasLock && this.#statuses()?.every((status, i) => isEmpty(status) && !mustWait(status, i)) === true
    );
  }

  /**
   * True if all backends have replied, and only an empty one, such as a new spare, could be part of another
   * deployment.
   */
  #isFreeBesideEmptyServers(): boolean {
    const { endpoints, membership } = this.#core;
    return (
      this.#statuses() !== undefined &&
      membership.problem() === undefined &&
      !endpoints.some(({ index }) => membership.view.isForeign(index)) &&
      lockVerdict(...sightingsOf(this.#core, this.#counted())).kind === "free"
    );
  }

  #error(hint?: string): Error {
    return questionError(this.#core, this.#counted(), {
      key: this.#asker.key,
      startedAt: this.#startedAt,
      hint,
    });
  }
}

/** True if no further reply can improve the answer. */
function isFinal(verdict: LockVerdict): boolean {
  return verdict.kind === "free" || (verdict.kind === "held" && verdict.holder.token !== undefined);
}

function isEmpty(status: PeekReply): boolean {
  return status.kind === "unused" || status.identity.membership === undefined;
}
