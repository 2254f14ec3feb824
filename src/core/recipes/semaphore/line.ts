/**
 * The callers of one locker that wait for a permit of the same semaphore, in order of arrival. They send no
 * requests themselves, and the line has at most one for each permit, however long the backlog. It gets its
 * permits in three ways:
 *
 * 1. It tries a permit as soon as this locker has released it.
 * 2. It polls all permits, and tries those that look free.
 * 3. As its first caller's wait grows, it queues for more permits. A ticket beats a try, so busy hosts can't
 *    keep their permits from a host that has waited longer.
 */
import {
  either,
  isLock,
  mayPass,
  NEVER,
  sleep,
  type Acquired,
  type Call,
  type HeldLease,
  type SeenKey,
} from "../../locker/engine.js";
import { elapsedMs, instant, type Instant } from "../../protocol/time.js";
import { outsideCaller } from "../../runtime/async-context.js";
import { SLOWEST_POLL_MS } from "../../tuning/backoff.js";
import type { Group, Seen } from "./group.js";

/** The shortest time between polls, unless two round trips take longer, as they do on a busy host. */
const MIN_PACE_MS = 10;
/** Polls slow down to this part of the first caller's wait. */
const POLL_PART = 1 / 4;
/** The line takes one ticket for every so many paces of that wait. For as long, a poll counts as recent. */
const PATIENCE_PACES = 8;
/**
 * A line may take this many tickets, or one for each caller. Once every permit has a queue, a host's share
 * follows its tickets, so with a fixed number the callers of a busy host would time out.
 */
const TICKETS_OF_SHORT_LINE = 4;
/** A ticket lasts this long, or twice the wait so far. Its permit may be held for hours. */
const MIN_TICKET_MS = 1_000;

type Result = { readonly acquired: Acquired } | { readonly error: unknown };

interface Poll {
  /** When it was sent. */
  readonly at: Instant;
  readonly seen: Seen;
}

export class Line {
  readonly #group: Group;
  readonly #onEmpty: () => void;
  readonly #startedAt: Instant;
  readonly #waiters = new Map<Call, (result: Result) => void>();
  /** The tries and tickets, by key. They never reject. */
  readonly #requests = new Map<string, Promise<void>>();
  /** The callers for which a try is in flight. */
  readonly #trying = new Set<Call>();
  #tickets = 0;
  #ticketsSoFar = 0;
  #latest: Poll = { at: instant(-Infinity), seen: new Map() };
  /** Aborts when the last caller leaves. A line is never used again after that. */
  readonly #life = new AbortController();

  constructor(group: Group, onEmpty: () => void) {
    this.#group = group;
    this.#onEmpty = onEmpty;
    this.#startedAt = group.engine.system.now();
  }

  /** Resolves to undefined at the end of the wait, or after an interruption. */
  async wait(call: Call): Promise<HeldLease | undefined> {
    const { engine, options } = call;
    let result: Result | undefined;
    const served = new Promise<void>((resolve) => {
      this.#waiters.set(call, (given) => {
        result = given;
        resolve();
      });
    });
    if (this.#waiters.size === 1) outsideCaller(() => void this.#poll().catch((error) => this.#fail(error)));
    await call.whileWaiting(served);
    this.#remove(call);

    if (result !== undefined && "error" in result) throw result.error;
    const lease = result && engine.startLease(result.acquired, options);
    // A callback that blocks would keep every permit that came free with its own.
    if (this.#waiters.size === 0)
      await engine.awaitBriefly(options.ttlMs, Promise.all(this.#requests.values()));
    if (lease === undefined || !call.interruption.interrupted()) return lease;
    await engine.awaitBriefly(options.ttlMs, lease.release());
    return undefined;
  }

  /** Call this when this locker has released a permit. */
  async onReleased(key: string): Promise<void> {
    // A try would split the votes with the waiter for which the permit is reserved.
    const lock = this.#latest.seen.get(key);
    const handoverMs = isLock(lock) && lock.isAwaited ? this.#paceMs() : 0;
    const fairnessPauseMs = this.#first()?.pauseMs(key) ?? 0;
    const pauseMs = fairnessPauseMs > 0 ? fairnessPauseMs : handoverMs;
    if (pauseMs > 0) await this.#sleep(pauseMs);
    this.#try(key);
  }

  /**
   * Counts a caller's own read as a poll. Otherwise, once the polls have slowed down, every caller that gives
   * up between two of them would read all permits.
   */
  onSeenFull(poll: Poll): void {
    this.#latest = poll;
  }

  /** A recent poll during this call, if it has shown no more free permits than the line needs. */
  fullDuring({ engine, wait }: Call): Seen | undefined {
    const { seen, at } = this.#latest;
    const isRecent = elapsedMs(at, engine.system.now()) < Math.min(wait.waitedMs(), this.#patienceMs());
    const free = [...seen.values()].filter((each) => each === "free");
    return isRecent && free.length <= this.#waiters.size ? seen : undefined;
  }

  async #poll(): Promise<void> {
    const { system } = this.#group.engine;
    for (;;) {
      await this.#sleep(this.#pollDelayMs());
      if (this.#waiters.size === 0) return;

      const at = system.now();
      const seen = await this.#group.read(true);
      this.#latest = { at, seen };

      const first = this.#first();
      if (first === undefined) return;
      // Tickets come first, because a permit that is reserved for another host looks free. Repeated tries
      // would keep taking its vote on a server without a queue, which that host needs.
      this.#takeTickets(seen, first);
      for (const key of this.#group.byChance())
        if (seen.get(key) === "free" && first.pauseMs(key) === 0) this.#try(key);
    }
  }

  /**
   * Only the wait in this line counts. Suppose a reader has waited at the gate for seconds, and gets it just
   * as a writer starts a short write. If it slept for a part of that wait, it would keep the gate from all
   * other readers and writers while the lock is free.
   */
  #pollDelayMs(): number {
    const { system } = this.#group.engine;
    const lineAgeMs = elapsedMs(this.#startedAt, system.now());
    const waitedMs = Math.min(this.#first()?.wait.waitedMs() ?? 0, lineAgeMs);
    const delayMs = Math.max(this.#paceMs(), POLL_PART * waitedMs);
    return Math.min(delayMs * (0.5 + system.random()), SLOWEST_POLL_MS);
  }

  #try(key: string): void {
    const call = this.#first((each) => !this.#trying.has(each));
    if (call === undefined || this.#requests.has(key)) return;
    this.#trying.add(call);
    void this.#request(call, key, 0).then(() => this.#trying.delete(call));
  }

  /** Every other ticket is for the permit that was granted last, since that one is known to change hands. */
  #takeTickets(seen: Seen, first: Call): void {
    const waitedMs = first.wait.waitedMs();
    const maxTickets = Math.max(TICKETS_OF_SHORT_LINE, this.#waiters.size);
    // Only a ticket gets a permit from a host that loops. So a locker with few permits takes some at once, or
    // a distant one would give up before its first. A busy locker has permits, and adds no work this way.
    const heldHere = this.#group.keys.length - this.#group.notHeldHere().length;
    const atOnce = Math.min(TICKETS_OF_SHORT_LINE, this.#waiters.size + 1) - heldHere;
    const wanted = Math.max(atOnce, Math.floor(waitedMs / this.#patienceMs()));
    while (this.#tickets < Math.min(wanted, maxTickets)) {
      const keys = this.#group.byChance().filter((key) => !this.#requests.has(key));
      const [key] = this.#ticketsSoFar++ % 2 === 0 ? keys.sort(latestFirst(seen)) : keys;
      if (key === undefined) return;
      this.#tickets++;
      void this.#request(first, key, Math.max(MIN_TICKET_MS, 2 * waitedMs)).then(() => this.#tickets--);
    }
  }

  /** The request may outlast `call`. Its grant goes to the first caller that would have asked the same. */
  #request(call: Call, key: string, waitMs: number): Promise<void> {
    const { engine, options } = call;
    const step = call.with({ signal: this.#life.signal, callKind: "permitLine" }).outlasting(waitMs);
    let taker: Call | undefined = call;
    const request = this.#group
      .ask(key, engine.win(step.forLock(key)))
      .then(async (acquired) => {
        taker = this.#first((each) => termsOf(each) === termsOf(call));
        if (taker === undefined) await engine.startLease(acquired, options).release();
        else this.#remove(taker, { acquired });
      })
      .catch((error: unknown) => this.#fail(error))
      .finally(() => {
        this.#requests.delete(key);
        if (taker === undefined) void this.onReleased(key);
      });
    this.#requests.set(key, request);
    return request;
  }

  #paceMs(): number {
    return Math.max(MIN_PACE_MS, 2 * this.#group.engine.quorumLatencyMs());
  }

  #patienceMs(): number {
    return PATIENCE_PACES * this.#paceMs();
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#group.engine.system, ms, either(NEVER, this.#life.signal));
  }

  #first(suits: (call: Call) => boolean = () => true): Call | undefined {
    for (const call of this.#waiters.keys()) if (suits(call)) return call;
    return undefined;
  }

  /** A refusal or an outage may pass, so the next poll or ticket asks again. Other errors end all waits. */
  #fail(error: unknown): void {
    if (!mayPass(error)) for (const call of this.#waiters.keys()) this.#remove(call, { error });
  }

  #remove(call: Call, result?: Result): void {
    if (result !== undefined) this.#waiters.get(call)?.(result);
    if (!this.#waiters.delete(call) || this.#waiters.size > 0) return;
    this.#onEmpty();
    this.#life.abort("empty");
  }
}

/** A fence follows the time of its grant. Keys without a lock come first, since only an attempt can tell. */
function latestFirst(seen: Seen): (a: string, b: string) => number {
  const fenceOf = (lock: SeenKey | undefined): number =>
    isLock(lock) ? Number(lock.fence) : Number.MAX_VALUE;
  return (a, b) => fenceOf(seen.get(b)) - fenceOf(seen.get(a));
}

/** Callers with the same terms would send the same request, so a grant suits any of them. */
function termsOf({ options }: Call): string {
  return `${options.ttlMs} ${options.keepAlive} ${options.ownerSuffix}`;
}
