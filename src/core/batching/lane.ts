/**
 * Sends operations of one kind, such as reads, to a store. The operations of one iteration of the event loop
 * share a request, and so do those that arrive while the limit of requests in flight is reached. So the
 * busier a store is, the larger the batches become. The price: from four requests per round trip on, an
 * operation may wait for a reply first.
 *
 * A batch is closed before it is sent, and nothing joins a request that is in flight. So the store reads its
 * clock and its records after each requester has asked, just as it does for separate requests.
 */
import { BackendError, type BackendErrorCode } from "../errors/errors.js";
import type { EventLoop } from "../protocol/time.js";
import { realTime } from "../runtime/real-time.js";
import {
  createBatcher,
  rejectAll,
  stillWanted,
  type Batcher,
  type BatcherOptions,
  type Queued,
} from "./batcher.js";
import { requesterOfAll, type Requester } from "../store/requester.js";
import { createLimiter, type Limiter } from "./limiter.js";
import type { LockedRecords } from "../store/store.js";

export interface LaneOptions<Op, Result> extends Pick<
  BatcherOptions<Op, void>,
  "max" | "fits" | "eventLoop"
> {
  /** The backend's name, for errors. */
  readonly backend: string;
  /** Default: the lane's own. */
  readonly limiters?: Limiters | undefined;
  readonly monotonicMs: () => number;
  readonly onlyReads?: boolean;
  readonly lockedRecords?: LockedRecords | undefined;
  readonly one: (op: Op) => Promise<Result>;
  /**
   * Resolves to a result or an error for each operation, in order. A "skipped" one had no effect, and is sent
   * again.
   */
  readonly many: (ops: readonly [Op, ...Op[]]) => Promise<readonly (Result | "skipped" | BackendError)[]>;
}

/** Decides when a batch is closed and sent. */
export interface Limiters {
  readonly ordinary: Limiter;
  readonly urgent: Limiter;
  /** Runs a request that has to be repeated. `use` is one of the above. */
  readonly again: (use: Limiter) => Limiter;
}

/**
 * Lanes that share a pool must share their limiters. Otherwise each would close its batch early, and that
 * batch would wait for a connection while later operations missed it.
 */
export function createLimiters(connections: number): Limiters {
  const max = Math.min(connections, MAX_IN_FLIGHT);
  // If all writes of a batch that was split queued at once, the next batch would wait for each of
  // them.
  const again = (use: Limiter): Limiter => {
    const few = createLimiter(max);
    return (request) => few(() => use(request));
  };
  return { ordinary: createLimiter(max), urgent: createLimiter(max), again };
}

function ownLimiters(): Limiters {
  return {
    ordinary: createLimiter(MAX_IN_FLIGHT),
    urgent: createLimiter(MAX_IN_FLIGHT),
    // One of the repeated requests may be slow, so they take no place among those in flight.
    again: () => (request) => request(),
  };
}

export interface Lane<Op, Result> {
  /** Urgent operations have batches of their own, and so never queue behind the others. */
  add(op: Op, requester?: Requester): Promise<Result>;
  /** Sends the waiting operations. Call it before closing the store. */
  flush(): void;
}

/** Without a limit, operations that arrive in separate iterations would never share a request. */
const MAX_IN_FLIGHT = 4;
/** The store has changed nothing, and a single key may be the cause. */
const MAY_CONCERN_ONE_KEY: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_NO_PERMISSION",
  "BACKEND_WRONG_TYPE",
]);

export function createLane<Op, Result>(options: LaneOptions<Op, Result>): Lane<Op, Result> {
  const { limiters = ownLimiters() } = options;
  const ordinary = batcherFor(options, limiters.ordinary, limiters.again(limiters.ordinary));
  const urgent = batcherFor(options, limiters.urgent, limiters.again(limiters.urgent));
  return {
    add: (op, requester) => (requester?.isUrgent === true ? urgent : ordinary).add(op, requester),
    flush() {
      urgent.flush();
      ordinary.flush();
    },
  };
}

/**
 * A lane for conditional writes, in which a key has one write in flight. A second write waits for the first,
 * and then reports a conflict without being sent, since its read is probably out of date. Its requester reads
 * again.
 *
 * On MongoDB, a write waits for as long as a transaction has its document. If each call for that key sent a
 * write, they would take all of the lane's connections, and no other key could be locked.
 */
export function createWriteLane<Op, Result>(
  options: LaneOptions<Op, Result>,
  keyOf: (op: Op) => string,
): Lane<Op, Result | "conflict"> {
  const lane = createLane(options);
  // A renewal must not wait for other requesters' writes.
  const inFlight = {
    urgent: new Map<string, Promise<unknown>>(),
    ordinary: new Map<string, Promise<unknown>>(),
  };
  return {
    flush: () => lane.flush(),
    add(op, requester) {
      const writes = requester?.isUrgent === true ? inFlight.urgent : inFlight.ordinary;
      const key = keyOf(op);
      const earlier = writes.get(key);
      if (earlier !== undefined) return earlier.then(() => "conflict");

      const write = lane.add(op, requester);
      const forget = (): boolean => writes.delete(key);
      writes.set(key, write.then(forget, forget));
      return write;
    },
  };
}

function batcherFor<Op, Result>(options: LaneOptions<Op, Result>, use: Limiter, again: Limiter): Batcher<Op> {
  const { backend, one, many, onlyReads = false, lockedRecords, monotonicMs } = options;

  function sendAgain(queued: readonly Queued<Op>[], firstSentAt?: number): void {
    again(() => send(queued, firstSentAt)).catch((error: unknown) => rejectAll(queued, error));
  }

  /** `firstSentAt` is given if the operations are waiting for a locked record. */
  async function send(all: readonly Queued<Op>[], firstSentAt: number = monotonicMs()): Promise<void> {
    const queued = stillWanted(backend, all);
    const [first] = queued;
    if (first === undefined) return;
    const isAlone = queued.length === 1;

    let results: Awaited<ReturnType<typeof many>> = [];
    try {
      if (isAlone) return first.resolve(await one(first.op));
      results = await many([first.op, ...queued.slice(1).map(({ op }) => op)]);
    } catch (error) {
      // A requester gave up while the batch was waiting for a connection.
      if (hasCode(error, "BACKEND_NOT_SENT") && requesterOfAll(queued).hasGivenUp())
        return send(queued, firstSentAt);

      const isLocked = lockedRecords?.isCauseOf(error) === true;
      const due = isLocked
        ? lockedRecords.nextTry({ waitedMs: monotonicMs() - firstSentAt, isAlone })
        : undefined;
      if (due !== undefined) return void due.then(() => sendAgain(queued, firstSentAt));
      if (isAlone || !(isLocked || shouldSplit(error, onlyReads))) throw error;
    }

    const skipped: Queued<Op>[] = [];
    queued.forEach((each, i) => {
      const result = results[i] ?? "skipped";
      if (result === "skipped") skipped.push(each);
      else if (result instanceof BackendError) each.reject(result);
      else each.resolve(result);
    });

    // If the store has named the operations that failed, the others can stay together.
    if (skipped.length < queued.length) return send(skipped);
    for (const each of skipped) sendAgain([each]);
  }

  const eventLoop = options.eventLoop && keepingBatchesWhole(options.eventLoop);
  return createBatcher<Op, void>({ ...options, eventLoop, use, run: (_, queued) => send(queued) });
}

/**
 * `EventLoop.sendNow` would take the first release out of each batch, so that batches keep getting smaller.
 * It wouldn't even leave sooner, since these stores' drivers only write after the current callback.
 */
function keepingBatchesWhole(eventLoop: EventLoop): EventLoop {
  return { ...eventLoop, atEnd: (send) => eventLoop.atEnd(() => realTime.nextTick(send)) };
}

/**
 * True if the operations of a failed batch should be repeated separately, so that only the one that is to
 * blame fails.
 */
export function shouldSplit(error: unknown, onlyReads: boolean): boolean {
  if (!(error instanceof BackendError)) return false;
  // One damaged record can make the server refuse the whole request. Unlike writes, reads are always safe to
  // repeat.
  return MAY_CONCERN_ONE_KEY.has(error.code) || (onlyReads && error.code === "BACKEND_REFUSED");
}

function hasCode(error: unknown, code: BackendErrorCode): boolean {
  return error instanceof BackendError && error.code === code;
}
