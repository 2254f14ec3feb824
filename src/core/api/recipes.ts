/** The part of `Locker` that builds other primitives from exclusive locks. */
import type { LeaderFunction, LeaderOptions } from "../recipes/leader.js";
import type { ReadWriteLock } from "../recipes/read-write/read-write.js";
import type { Semaphore, SemaphoreOptions } from "../recipes/semaphore/semaphore.js";

/**
 * Semaphores, leader election and read/write locks. `docs/locking/which-lock.md` compares their costs and
 * guarantees.
 */
export interface Recipes {
  /**
   * Creates a semaphore that admits at most `permits` holders across all hosts. Reuse the object, because it
   * remembers which permit was free. Its locks have the keys `name#permit-1` and so on. Throws `INVALID_KEY`
   * or `INVALID_OPTION`.
   *
   * A semaphore doesn't exclude a plain lock or a read/write lock of the same name.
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
   * Waits until this process becomes the leader, however long that takes, and then runs `work`. The leader
   * holds the lock on the key `name`. No other process becomes leader before `work` has settled or its lease
   * has expired. If leadership is lost, the call waits for `work` to settle and then campaigns again.
   *
   * Leadership ends when `work` returns, so it must run until `lease.signal` aborts. Returning earlier aborts
   * that signal, and warns unless `work` has resigned with `lease.release()`.
   *
   * If `work` throws, the locker emits a `CALLBACK_FAILED` warning, steps down, and campaigns again after 1
   * to 2 seconds. The upper bound doubles with each further error, up to 30 seconds. To give up instead,
   * abort the signal with the error, and throw it: `controller.abort(error); throw error`.
   *
   * Resolves when `work` returns while this process is the leader, or when `work` has ended after an abort or
   * in a drain. If it ends by throwing, that is a `CALLBACK_FAILED` warning at most. But the call rejects if
   * `work` has given up, or if its error includes `OUTCOME_UNKNOWN`.
   *
   * Also rejects with `CLOSED`, `SAME_BACKEND`, `INVALID_KEY` or `INVALID_OPTION`, and with
   * `DEPLOYMENT_MISMATCH` if no server has ever accepted this locker. After a later mismatch, it warns and
   * goes on campaigning.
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
   *     console.log(`leading with token ${lease.token}`);
   *     await sleep(1_000, undefined, { signal: lease.signal });
   *   }
   * });
   * await locker.close();
   * ```
   */
  runAsLeader(name: string, options: LeaderOptions, work: LeaderFunction): Promise<void>;
  /** The same without a signal. It campaigns until `work` returns, or the locker closes. */
  runAsLeader(name: string, work: LeaderFunction): Promise<void>;
  /**
   * Creates a lock that admits many readers or one writer across all hosts. Its locks have the keys
   * `name#slot-1` to `name#slot-16`. A writer must acquire all of them, so this lock is best for data that is
   * read far more often than it is written. Throws `INVALID_KEY`.
   *
   * A writer excludes the plain lock of the same name, but readers don't. Neither excludes a semaphore.
   *
   * @example
   * ```ts
   * import { createLocker } from "quorum-lock";
   * import { memory } from "quorum-lock/memory";
   *
   * const locker = createLocker({ backends: [memory(), memory(), memory()] });
   * const catalogue = locker.readWriteLock("catalogue");
   * await catalogue.withRead(async () => console.log("reading"));
   * await catalogue.withWrite(async (lease) => console.log(`writing with token ${lease.token}`));
   * await locker.close();
   * ```
   */
  readWriteLock(name: string): ReadWriteLock;
}
