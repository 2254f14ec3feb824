/**
 * Sends the operations of one turn of the event loop to the store in one request, together with those that
 * came while all connections were busy. Batching adds no delay: a request leaves at the end of the turn if
 * a connection is free.
 */

// Read when the module loads, since tests with fake timers replace it.
const { nextTick } = process;

/** An operation that waits for its result. */
export interface Queued<Op> {
  readonly op: Op;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

export interface BatcherOptions<Op, Connection> {
  readonly max: number;
  /** Calls `work` with a connection of its own. Rejects in bounded time if there is none. */
  readonly use: (work: (connection: Connection) => Promise<void>) => Promise<void>;
  /** Default: all operations fit into one request. */
  readonly fits?: (first: Op, other: Op) => boolean;
  /** A request has only one operation with a given text. Undefined for operations without this limit. */
  readonly once?: (op: Op) => string | undefined;
  /** Rejects operations that waited longer than `maxMs` for a connection. Default: none. */
  readonly waits?: { readonly maxMs: number; readonly refusal: () => Error };
  /** Must settle all operations. If it rejects, the rest is rejected with its error. */
  readonly run: (connection: Connection, queued: readonly Queued<Op>[]) => Promise<void>;
}

export interface Batcher<Op> {
  /** The caller must know the type of the result. */
  add<T>(op: Op): Promise<T>;
  /** Sends all waiting operations now, before the connections are closed. */
  flush(): void;
}

export function createBatcher<Op, Connection>(options: BatcherOptions<Op, Connection>): Batcher<Op> {
  const { use, waits, run } = options;
  let waiting: (Queued<Op> & { readonly at: number })[] = [];
  /** A request is planned, which takes later operations along. */
  let isDue = false;

  function send(): void {
    let taken: readonly Queued<Op>[] | undefined;
    use(async (connection) => {
      taken = take();
      isDue = waiting.length > 0;
      const running = run(connection, taken);
      // The rest needs another connection.
      if (isDue) send();
      await running;
    }).catch((error: unknown) => {
      if (taken !== undefined) {
        rejectAll(taken, error);
        return;
      }
      // There is no connection for later operations, either.
      const refused = waiting;
      waiting = [];
      isDue = false;
      rejectAll(refused, error);
    });
  }

  function refuseLate(): void {
    if (waits === undefined) return;
    const { maxMs, refusal } = waits;
    const since = performance.now() - maxMs;
    const late = waiting.findIndex(({ at }) => at > since);
    if (late !== 0) rejectAll(waiting.splice(0, late < 0 ? waiting.length : late), refusal());
  }

  function take(): readonly Queued<Op>[] {
    refuseLate();
    const { taken, left } = together(waiting, options);
    waiting = left;
    return taken;
  }

  return {
    add<T>(op: Op): Promise<T> {
      return new Promise((resolve, reject) => {
        const at = waits === undefined ? 0 : performance.now();
        waiting.push({ op, resolve: resolve as Queued<Op>["resolve"], reject, at });
        if (isDue) return;
        isDue = true;
        nextTick(send);
      });
    },

    flush(): void {
      while (waiting.length > 0) {
        const taken = take();
        use((connection) => run(connection, taken)).catch((error: unknown) => rejectAll(taken, error));
      }
    },
  };
}

/** Takes the oldest operation and those that fit. Operations with the same text keep their order. */
function together<Op, Each extends Queued<Op>>(
  waiting: readonly Each[],
  { max, fits = () => true, once }: Pick<BatcherOptions<Op, never>, "max" | "fits" | "once">,
): { readonly taken: readonly Each[]; readonly left: Each[] } {
  const first = waiting[0] as Each;
  const taken: Each[] = [];
  const left: Each[] = [];
  const met = new Set<string>();
  let i = 0;
  for (; i < waiting.length && taken.length < max; i++) {
    const each = waiting[i] as Each;
    const text = once?.(each.op);
    const isFirst = text === undefined || !met.has(text);
    if (each === first || (isFirst && fits(first.op, each.op))) taken.push(each);
    else left.push(each);
    if (text !== undefined) met.add(text);
  }
  return { taken, left: [...left, ...waiting.slice(i)] };
}

function rejectAll(queued: readonly Queued<unknown>[], error: unknown): void {
  for (const { reject } of queued) reject(error);
}
