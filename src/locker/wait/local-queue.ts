/** Queues the calls of one locker that wait for the same key. Only the first of them sends requests. */
import type { System } from "../../protocol/time.js";
import { createInterruption, Deadline, type Interruption } from "../time/interruption.js";

/** One queue per key. `Shown` is the first waiter's latest result, which the others use for their errors. */
export class LocalQueue<Shown> {
  readonly system: System;
  readonly keys: Map<string, WaitersOfKey<Shown>> = new Map();

  constructor(system: System) {
    this.system = system;
  }

  enter(key: string): LocalWaiter<Shown> {
    return new LocalWaiter(this, key);
  }
}

interface WaitersOfKey<Shown> {
  readonly waiting: LocalWaiter<Shown>[];
  shown: Shown | undefined;
  /** Only exists while somebody waits for it. */
  firstResult?: ReturnType<typeof createInterruption>;
}

/** Each waiter must call `leave` exactly once. */
export class LocalWaiter<Shown> {
  readonly #queue: LocalQueue<Shown>;
  readonly #key: string;
  readonly #ofKey: WaitersOfKey<Shown>;
  #becomeFirst: () => void = () => undefined;

  constructor(queue: LocalQueue<Shown>, key: string) {
    this.#queue = queue;
    this.#key = key;
    this.#ofKey = queue.keys.get(key) ?? { waiting: [], shown: undefined };
    if (this.#ofKey.waiting.push(this) === 1) queue.keys.set(key, this.#ofKey);
  }

  isFirst(): boolean {
    return this.#ofKey.waiting[0] === this;
  }

  /** Resolves to true when this waiter is first, or to false after `withinMs` or an interruption. */
  turn(withinMs: number, interruption: Interruption): Promise<boolean> {
    if (interruption.interrupted()) return Promise.resolve(false);
    if (this.isFirst()) return Promise.resolve(true);

    const { system } = this.#queue;
    return new Promise((resolve) => {
      const settle = (isFirst: boolean): void => {
        deadline.cancel();
        stop();
        resolve(isFirst);
      };
      const deadline = new Deadline(system, { since: system.now(), deadlineMs: withinMs }, () =>
        settle(false),
      );
      const stop = interruption.listen(() => settle(false));
      this.#becomeFirst = () => settle(true);
    });
  }

  shown(): Shown | undefined {
    return this.#ofKey.shown;
  }

  show(shown: Shown): void {
    this.#ofKey.shown = shown;
    this.#ofKey.firstResult?.interrupt();
  }

  /** Fires when a result is shown. */
  firstResult(): Interruption {
    return (this.#ofKey.firstResult ??= createInterruption());
  }

  leave(): void {
    const { waiting } = this.#ofKey;
    waiting.splice(waiting.indexOf(this), 1);
    const [first] = waiting;
    if (first === undefined) this.#queue.keys.delete(this.#key);
    else first.#becomeFirst();
  }
}
