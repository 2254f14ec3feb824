/**
 * The callers of one locker that wait for a permit of the same semaphore, in order of arrival.
 *
 * The line queues for permits, and its first caller gets whichever is granted. If each caller queued by itself, it would
 * withdraw its other tickets after a win, only for the next caller to bring them again.
 *
 * A line queues for a few permits per caller. Different lines pick different permits, so they are served in parallel. A line
 * that doesn't move asks for the gate, whose holder queues for all permits. So nobody starves behind a few long callbacks.
 */
import { currentContext, type AsyncContext } from "../runtime/async-context.js";
import { refusalOf, type AcquireFailure } from "../locker/report/acquire-failure.js";
import {
  createInterruption,
  either,
  NEVER,
  sleep,
  throwIfInterrupted,
  within,
  type InterruptionSource,
} from "../locker/time/interruption.js";
import type { Wait } from "../locker/time/wait.js";
import type { Acquired } from "../locker/vote/outcome.js";
import { awaitBriefly } from "../locker/vote/release.js";
import type { ResolvedAcquire } from "../options/calls.js";
import type { HeldPermit, Permits } from "./permits.js";

/** How many locks a line queues for per caller, and how long it must stand still before it asks for the gate. */
const LINE = {
  permit: { queues: 4, stuckMs: 50 },
  // Readers only wait at the gate, which keeps them in order with writers.
  slot: { queues: 0, stuckMs: 0 },
};
/** The gate's holder tries this many locks first. After a write, all slots are free, and queuing would win them all. */
const GATE_TRIES = 2;
const ANSWER_ROUND_TRIPS = 3;

export type LineOutcome =
  | { readonly kind: "granted"; readonly held: HeldPermit }
  | {
      readonly kind: "wait-over";
      /** Those of the requests that ended with this caller's wait. There may be none. */
      readonly failures: AcquireFailure[];
      /** The permits that the line is still queuing for. */
      readonly queuedFor: ReadonlySet<number>;
    };

/** What a line needs from its `PermitSearch`. */
interface Search {
  win(permit: number, options: ResolvedAcquire, wait: Wait): Promise<Acquired>;
  onEmpty(): void;
}

/** Why a caller has left the line. It gives up when its wait is over, its signal aborts or the locker closes. */
type Exit =
  | { readonly kind: "granted"; readonly permit: number; readonly acquired: Acquired }
  | { readonly kind: "failed"; readonly error: unknown }
  | { readonly kind: "gave-up" };

interface Waiter {
  readonly options: ResolvedAcquire;
  readonly wait: Wait;
  readonly context: AsyncContext;
  readonly left: InterruptionSource;
  readonly failures: AcquireFailure[];
  exit: Exit;
}

/** A request for a permit, or a turn at the gate. It ends with the wait of one caller, its sponsor, or when its signal aborts. */
interface Task {
  readonly sponsor: Waiter;
  readonly wait: Wait;
  readonly signal: AbortSignal;
}

export class PermitLine {
  readonly #permits: Permits;
  readonly #search: Search;
  readonly #waiters: Waiter[] = [];
  /** Aborts when the last caller leaves. A line is never used again after that. */
  readonly #life = new AbortController();
  /** The running tasks. Their promises never reject. */
  readonly #tasks = new Map<Promise<void>, Task>();
  readonly #requested = new Set<number>();
  /** Aborts when the line gets a permit, or empties. A caller that gives up doesn't count as a move. */
  #standstill: AbortController | undefined;
  /** The task that holds the gate. */
  #gateHolder: Task | undefined;

  constructor(permits: Permits, search: Search) {
    this.#permits = permits;
    this.#search = search;
  }

  /** Rejects after an abort, or with an error that makes waiting pointless. */
  async wait(options: ResolvedAcquire, wait: Wait): Promise<LineOutcome> {
    const { core } = this.#permits.context;
    const waiter: Waiter = {
      options,
      wait,
      context: currentContext(),
      left: createInterruption(),
      failures: [],
      exit: { kind: "gave-up" },
    };

    await this.#standInLine(waiter);
    try {
      return this.#outcomeOf(waiter);
    } finally {
      // A callback that blocks would otherwise keep the gate, and every permit that came free with its own.
      const canceled = this.#tasksWhere(({ signal }) => signal.aborted || this.#waiters.length === 0);
      if (canceled.length > 0) await awaitBriefly(core, options.ttlMs, Promise.all(canceled));
    }
  }

  // The callers

  async #standInLine(waiter: Waiter): Promise<void> {
    const { system, drain } = this.#permits.context.core;
    const { options, wait, left } = waiter;
    const interruption = either(drain.closingFor(options), options.signal);
    const giveUp = (): void => this.#remove(waiter, { kind: "gave-up" });

    // A very short wait would be over before the requests that are already on their way have been answered.
    const stayMs = Math.max(wait.leftMs(), this.#waiters.length > 0 ? this.#answerMs() : 0);
    this.#waiters.push(waiter);
    if (interruption.interrupted()) return giveUp();
    const stopListening = interruption.listen(giveUp);
    this.#requestMore();

    await sleep(system, stayMs, left);
    // A timer can fire a little early.
    while (!left.interrupted() && wait.leftMs() > 0) await sleep(system, wait.leftMs(), left);
    // The end of a wait never cuts an attempt short.
    await within(system, Infinity, left, Promise.all(this.#tasksWhere(({ sponsor }) => sponsor === waiter)));
    stopListening();
    giveUp();
  }

  /** How long a quorum takes to wake the line and grant its request. */
  #answerMs(): number {
    const { endpoints, quorum } = this.#permits.context.core;
    const latenciesMs = endpoints.map(({ usualLatencyMs }) => usualLatencyMs).sort((a, b) => a - b);
    return ANSWER_ROUND_TRIPS * (latenciesMs[quorum - 1] ?? 0);
  }

  /** Does nothing if the caller has already left. */
  #remove(waiter: Waiter, exit: Exit): void {
    const place = this.#waiters.indexOf(waiter);
    if (place === -1) return;
    this.#waiters.splice(place, 1);
    waiter.exit = exit;
    waiter.left.interrupt();

    const isEmpty = this.#waiters.length === 0;
    if (isEmpty || exit.kind === "granted") this.#endStandstill();
    if (isEmpty) {
      this.#search.onEmpty();
      this.#life.abort(exit.kind);
    }
  }

  #outcomeOf({ exit, options, failures }: Waiter): LineOutcome {
    const { context, name } = this.#permits;
    switch (exit.kind) {
      case "granted":
        return { kind: "granted", held: this.#permits.hold(exit.permit, exit.acquired, options) };
      case "failed":
        throw exit.error;
      case "gave-up":
        throwIfInterrupted(context.core.drain.closingFor(options), name, options.signal);
        return {
          kind: "wait-over",
          failures,
          queuedFor: this.#waiters.length > 0 ? this.#requested : new Set(),
        };
    }
  }

  // The requests

  #requestMore(): void {
    const { all, unit } = this.#permits;
    const { queues } = LINE[unit];
    const task = this.#newTask(this.#life.signal);
    if (task === undefined) return;

    for (const permit of this.#missing(queues * this.#waiters.length)) void this.#request(permit, task);
    if (this.#standstill === undefined && all.length > queues) void this.#askForGateIfStuck();

    const gateHolder = this.#gateHolder;
    if (gateHolder === undefined || gateHolder.wait.leftMs() === 0) return;
    for (const permit of this.#missing(all.length)) void this.#request(permit, gateHolder);
  }

  /** Undefined if no caller has any time left. */
  #newTask(signal: AbortSignal): Task | undefined {
    const first = this.#waiters[0];
    const last = this.#waiters.findLast(({ wait }) => wait.leftMs() > 0);
    if (first === undefined || last === undefined) return undefined;

    // The tickets date from the first caller's start, because it will get the permit.
    const sponsor = last.wait.leftMs() > first.wait.leftMs() ? last : first;
    return {
      sponsor,
      signal,
      wait: sponsor === first ? first.wait : first.wait.forStep(sponsor.wait.leftMs()),
    };
  }

  /** The most promising permits with which the line would have `wanted` requests. */
  #missing(wanted: number): readonly number[] {
    const { context, byChance } = this.#permits;
    const count = Math.min(wanted, byChance.length) - this.#requested.size;
    if (count <= 0) return [];

    const heldKeys = context.heldKeys();
    const isHeldHere = (permit: number): boolean => heldKeys.has(this.#permits.keyOf(permit));
    const others = byChance.filter((permit) => !this.#requested.has(permit));
    return [...others.filter((permit) => !isHeldHere(permit)), ...others.filter(isHeldHere)].slice(0, count);
  }

  async #request(permit: number, task: Task): Promise<void> {
    let wasGranted = false;
    this.#requested.add(permit);
    await this.#run(task, async (options) => {
      const acquired = await this.#search.win(permit, options, task.wait);
      wasGranted = true;
      const [first] = this.#waiters;
      if (first === undefined) await this.#permits.hold(permit, acquired, options).release();
      else this.#remove(first, { kind: "granted", permit, acquired });
    });
    this.#requested.delete(permit);
    if (wasGranted) this.#followUp(permit);
    this.#requestMore();
  }

  /**
   * Over time, all of a line's requests would end up at permits that are held for hours. So it queues again for one that
   * changes hands. A line that keeps moving never asks for the gate, so it also tries one more permit.
   */
  #followUp(granted: number): void {
    const task = this.#newTask(this.#life.signal);
    if (task === undefined || LINE[this.#permits.unit].queues === 0) return;
    void this.#request(granted, task);
    void this.#tryAnother(task);
  }

  async #tryAnother(task: Task): Promise<void> {
    const [permit] = this.#missing(this.#requested.size + 1);
    if (permit !== undefined) await this.#request(permit, { ...task, wait: task.wait.forStep(0) });
  }

  // The gate

  async #askForGateIfStuck(): Promise<void> {
    const { context, unit } = this.#permits;
    const { stuckMs } = LINE[unit];
    this.#standstill = new AbortController();
    const { signal } = this.#standstill;
    if (stuckMs > 0) await sleep(context.core.system, stuckMs, either(NEVER, signal));

    while (!signal.aborted) {
      const task = this.#newTask(signal);
      if (task === undefined) {
        // All waits are over. Their last attempts go on, and a new caller starts afresh.
        this.#standstill = undefined;
        return;
      }
      await this.#run(task, (options) =>
        this.#permits.behindGate(options, task.wait, async (gate) => {
          await this.#requestAll(task);
          await awaitBriefly(context.core, options.ttlMs, gate.release());
        }),
      );
    }
    this.#requestMore();
  }

  /** For the gate's holder. Resolves when its task is to end. */
  async #requestAll(task: Task): Promise<void> {
    const { wait, signal } = task;
    for (let tries = 0; tries < GATE_TRIES && !signal.aborted; tries++) await this.#tryAnother(task);
    if (signal.aborted) return;

    this.#gateHolder = task;
    this.#requestMore();
    await sleep(this.#permits.context.core.system, wait.leftMs(), either(NEVER, signal));
  }

  #endStandstill(): void {
    this.#standstill?.abort("moved");
    this.#standstill = undefined;
    this.#gateHolder = undefined;
  }

  // Tasks

  /**
   * Runs a task in its sponsor's async context, which decides whether a draining locker serves it. The sponsor's own signal
   * must not end a request that other callers rely on.
   */
  #run(task: Task, work: (options: ResolvedAcquire) => Promise<void>): Promise<void> {
    const { sponsor, signal } = task;
    const onError = (error: unknown): void => {
      // The line has canceled this task, and no longer cares how it ends.
      if (signal.aborted) return;
      const failure = refusalOf(error);
      if (failure === undefined) {
        // The same error would end each further request in this caller's name.
        if (this.#gateHolder?.sponsor === sponsor) this.#endStandstill();
        this.#remove(sponsor, { kind: "failed", error });
      } else if (sponsor.wait.leftMs() === 0) sponsor.failures.push(failure);
    };

    const ended: Promise<void> = sponsor.context
      .runInAsyncScope(() => work({ ...sponsor.options, signal }))
      .catch(onError)
      .finally(() => this.#tasks.delete(ended));
    this.#tasks.set(ended, task);
    return ended;
  }

  #tasksWhere(matches: (task: Task) => boolean): readonly Promise<void>[] {
    return [...this.#tasks].filter(([, task]) => matches(task)).map(([ended]) => ended);
  }
}
