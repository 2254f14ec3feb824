/** The pending events of virtual time. Simultaneous events run in the order in which they were scheduled. */

export interface Happening {
  /** True time, in milliseconds from 0. */
  readonly atMs: number;
  /** Undefined if the event was cancelled. */
  run: (() => void) | undefined;
}

export class EventQueue {
  /** Sorted, with the next event at the end. */
  readonly #events: Happening[] = [];

  plan(atMs: number, run: () => void): Happening {
    let low = 0;
    for (let high = this.#events.length; low < high;) {
      const middle = (low + high) >> 1;
      if ((this.#events[middle]?.atMs ?? 0) > atMs) low = middle + 1;
      else high = middle;
    }
    const event = { atMs, run };
    this.#events.splice(low, 0, event);
    return event;
  }

  /** The next event that was not cancelled. */
  next(): Happening | undefined {
    while (this.#events.length > 0 && this.#events.at(-1)?.run === undefined) this.#events.pop();
    return this.#events.at(-1);
  }

  /** Removes and returns the next event, unless it is later than `endMs`. */
  takeUntil(endMs: number): Happening | undefined {
    return (this.next()?.atMs ?? Infinity) > endMs ? undefined : this.#events.pop();
  }
}
