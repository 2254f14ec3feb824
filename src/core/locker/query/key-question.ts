/**
 * Implements `isLocked` and `getHolder`: reads one key on all backends, and answers as soon as the replies
 * allow.
 */
import type { Holder } from "../../errors/errors.js";
import { lockVerdict, type LockVerdict } from "../../protocol/lock-verdict.js";
import { labelOf } from "../../protocol/owner.js";
import type { Instant } from "../../protocol/time.js";
import type { PeekReply } from "../../store/backend.js";
import type { LockerCore } from "../core.js";
import { Deadline } from "../time/deadline.js";
import { either, sleep, throwIfInterrupted, within, type Interruption } from "../time/interruption.js";
import { grantedAt } from "./holders.js";
import { questionError } from "./question-error.js";
import type { Asker, QuestionQueue } from "./question-queue.js";
import { asCounted } from "./query.js";
import { sightingsOf, type Reading } from "./read-keys.js";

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

/** Long enough for another client to finish the stamps that it is writing. */
const FIRST_USE_MS = 250;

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
    const { servers, system } = this.#core;
    let verdict = await this.#ask();
    if (verdict.kind === "unknown" && this.#statuses().some((each) => each?.kind === "blank")) {
      await sleep(system, FIRST_USE_MS, this.#interruption);
      verdict = await this.#ask();
    }

    // Clients with another list may hold the key elsewhere.
    const problem = servers.problem();
    if (problem !== undefined) throw problem;
    return verdict;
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
        const wait = { since: system.now(), deadlineMs: overdueInMs(), overtimeMs: overdueInMs };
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
    const { servers, quorum } = this.#core;
    const seen = sightingsOf(this.#counted());
    // A question stamps nothing, but no key is held on servers that the first lock would use at once.
    const areNew = servers.lookNew(this.#statuses()) && seen.every(({ kind }) => kind === "free");
    return areNew ? { kind: "free" } : lockVerdict(seen, quorum);
  }

  #counted(): readonly (Reading | undefined)[] {
    return this.#core.endpoints.map((endpoint) => {
      const reading = this.#readings[endpoint.index];
      return reading && asCounted(endpoint, reading);
    });
  }

  #statuses(): readonly (PeekReply | undefined)[] {
    return this.#readings.map((each) => (each?.kind === "reply" ? each.reply.status : undefined));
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
