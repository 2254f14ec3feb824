/**
 * The event queue of a simulated world. Events run in time order, and ties run in the order they were
 * scheduled. It behaves like the queue of the published virtual time but avoids its allocations, because it
 * handles millions of events a minute.
 */

/** A scheduled event. */
export interface Happening {
  /** True time, in milliseconds from 0. */
  readonly atMs: number;
  readonly order: number;
  /** Undefined once the event is cancelled. */
  run: (() => void) | undefined;
}

/** A priority queue of events. */
export interface Agenda {
  plan(atMs: number, run: () => void): Happening;
  /** Removes and returns the next event that isn't cancelled and is due by `endMs`. */
  takeUntil(endMs: number): Happening | undefined;
}

/** No events are scheduled. */
export function createAgenda(): Agenda {
  /** A binary heap: the parent of entry `i` is entry `(i - 1) >> 1`. */
  const heap: Happening[] = [];
  let nextOrder = 0;

  function takeFirst(): void {
    const last = heap.pop();
    const length = heap.length;
    if (last === undefined || length === 0) return;
    let at = 0;
    for (;;) {
      let next = 2 * at + 1;
      if (next >= length) break;
      let child = heap[next] as Happening;
      if (next + 1 < length) {
        const right = heap[next + 1] as Happening;
        if (isEarlier(right, child)) {
          child = right;
          next++;
        }
      }
      if (!isEarlier(child, last)) break;
      heap[at] = child;
      at = next;
    }
    heap[at] = last;
  }

  return {
    plan(atMs: number, run: () => void): Happening {
      const entry: Happening = { atMs, order: nextOrder++, run };
      let at = heap.length;
      heap.push(entry);
      while (at > 0) {
        const above = (at - 1) >> 1;
        const parent = heap[above] as Happening;
        if (!isEarlier(entry, parent)) break;
        heap[at] = parent;
        at = above;
      }
      heap[at] = entry;
      return entry;
    },
    takeUntil(endMs: number): Happening | undefined {
      for (;;) {
        const first = heap[0];
        if (first === undefined) return undefined;
        if (first.run === undefined) {
          takeFirst();
          continue;
        }
        if (first.atMs > endMs) return undefined;
        takeFirst();
        return first;
      }
    },
  };
}

function isEarlier(a: Happening, b: Happening): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
