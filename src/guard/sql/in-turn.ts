/**
 * Runs the guarded transactions of one lease one at a time, in the order of their calls. They would take
 * turns at the mark anyway, but each would occupy a connection while it waited, and one `Promise.all` could
 * empty the pool.
 */
import { GuardBlockedError } from "../../core/errors/errors.js";
import { formatMs } from "../../core/errors/format.js";
import { realTime } from "../../core/runtime/real-time.js";
import type { CheckedLease } from "../shared/lease.js";

interface Turn {
  readonly pool: object;
  /** Sorted, so that two transactions can't wait for each other. */
  readonly leases: readonly CheckedLease[];
  /** The longest wait for any one transaction ahead. A long queue that keeps moving never times out. */
  readonly waitMs: number;
}

/** It exists for as long as a transaction has the turn. */
interface Queue {
  readonly waiters: Set<() => void>;
  movedAtMs: number;
}

const queuesByPool = new WeakMap<object, Map<string, Queue>>();

/** Settles like `run`, or rejects with `GUARD_BLOCKED` without calling it. @internal */
export async function inTurn<T>({ pool, leases, waitMs }: Turn, run: () => Promise<T>): Promise<T> {
  const queues = queuesByPool.get(pool) ?? new Map<string, Queue>();
  queuesByPool.set(pool, queues);

  const taken: string[] = [];
  try {
    for (const { key, token } of leases) {
      // A newer lease mustn't queue behind a callback that hangs, long after the server has ended its
      // session.
      const id = `${token} ${key}`;
      const queue = queues.get(id);
      if (queue === undefined) queues.set(id, { waiters: new Set(), movedAtMs: realTime.monotonicMs() });
      else await waitIn(queue, key, waitMs);
      taken.push(id);
    }
    return await run();
  } finally {
    for (const id of taken) passOn(queues, id);
  }
}

function waitIn(queue: Queue, key: string, waitMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    let timer = realTime.setTimeout(giveUpIfStuck, waitMs);
    queue.waiters.add(proceed);

    function proceed(): void {
      realTime.clearTimeout(timer);
      resolve();
    }

    function giveUpIfStuck(): void {
      const leftMs = queue.movedAtMs + waitMs - realTime.monotonicMs();
      if (leftMs > 0) {
        timer = realTime.setTimeout(giveUpIfStuck, leftMs);
        return;
      }
      queue.waiters.delete(proceed);
      const advice =
        `It has the same lease, and has run in this process for over ${formatMs(waitMs)}. ` +
        "If it is waiting for this call, pass its tx down instead. Otherwise raise waitMs";
      reject(new GuardBlockedError(key, advice));
    }
  });
}

function passOn(queues: Map<string, Queue>, id: string): void {
  const queue = queues.get(id) as Queue;
  const [next] = queue.waiters;
  if (next === undefined) {
    queues.delete(id);
    return;
  }
  queue.waiters.delete(next);
  queue.movedAtMs = realTime.monotonicMs();
  next();
}
