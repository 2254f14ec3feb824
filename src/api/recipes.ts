/** The kinds of lock that are made of exclusive locks, as a part of the locker. */
import type { LeaderFunction, LeaderOptions } from "../recipes/leader.js";
import type { ReadWriteLock } from "../recipes/read-write.js";
import type { Semaphore, SemaphoreOptions } from "../recipes/semaphore.js";

/** Other kinds of lock on the same backends. `docs/which-lock.md` says what each costs and promises. */
export interface Recipes {
  /**
   * Lets at most `permits` holders in at once, on all hosts. Keep the semaphore: it remembers which permit
   * was free. Its locks are the keys `name#permit-1` and so on. Throws `INVALID_KEY` or `INVALID_OPTION`.
   *
   * @example
   * ```ts
   * import { createLocker } from "quorum-lock";
   * import { memory } from "quorum-lock/memory";
   *
   * const locker = createLocker({ backends: [memory(), memory(), memory()] });
   * const encoders = locker.semaphore("video-encoder", { permits: 3 });
   * await encoders.withPermit(async (lease) => console.log(`on device ${lease.permit}`));
   * await locker.close();
   * ```
   */
  semaphore(name: string, options: SemaphoreOptions): Semaphore;
  /**
   * Waits until this process leads, however long that takes, and runs `work` while it does. After a loss it
   * waits for `work` to settle, and then for the lead again. No other process leads before `work` has settled
   * or the validity of its lease has ended. The leader holds the lock of the key `name`.
   *
   * Resolves when `work` ends as the leader, or when the signal aborts and `work` has settled. Rejects with
   * the error of `work`; an error after a loss is a `warning` instead. Rejects with `CLOSED`,
   * `CONFIG_MISMATCH`, `SAME_BACKEND`, `INVALID_KEY` or `INVALID_OPTION`.
   *
   * @example
   * ```ts
   * import { setTimeout as sleep } from "node:timers/promises";
   * import { createLocker } from "quorum-lock";
   * import { memory } from "quorum-lock/memory";
   *
   * const locker = createLocker({ backends: [memory(), memory(), memory()] });
   * const shutdown = new AbortController();
   * process.once("SIGTERM", () => shutdown.abort());
   *
   * await locker.runAsLeader("scheduler", { signal: shutdown.signal }, async (lease) => {
   *   while (!lease.signal.aborted) {
   *     console.log(`leads with token ${lease.token}`);
   *     await sleep(1_000, undefined, { signal: lease.signal });
   *   }
   * });
   * await locker.close();
   * ```
   */
  runAsLeader(name: string, options: LeaderOptions, work: LeaderFunction): Promise<void>;
  /**
   * Lets many read or one write, on all hosts. Its locks are the keys `name#slot-1` to `name#slot-16`. A
   * write costs all of them, so it is for data that is read far more often than written. Throws
   * `INVALID_KEY`.
   *
   * @example
   * ```ts
   * import { createLocker } from "quorum-lock";
   * import { memory } from "quorum-lock/memory";
   *
   * const locker = createLocker({ backends: [memory(), memory(), memory()] });
   * const catalogue = locker.readWriteLock("catalogue");
   * await catalogue.withRead(async () => console.log("reads"));
   * await catalogue.withWrite(async (lease) => console.log(`writes with token ${lease.token}`));
   * await locker.close();
   * ```
   */
  readWriteLock(name: string): ReadWriteLock;
}
