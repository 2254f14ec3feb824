/** A call that needs several locks: a list of keys (`take-all.ts`), or a writer's (`recipes/read-write/`). */
import { NoQuorumError } from "../errors/errors.js";
import { CHECK_SLOWNESS } from "../errors/remedies.js";
import type { Call, HeldLease } from "../locker/engine.js";

/** A key that the call didn't get. */
export interface Missing {
  readonly key: string;
  readonly error: unknown;
}

/** The locks that a call has so far. */
export class TakenLocks {
  readonly leases: Map<string, HeldLease> = new Map();
  /** By key: the latest release. */
  readonly #releases = new Map<string, Promise<unknown>>();

  /**
   * Asks at once for those of the keys that it lacks, and keeps what it gets. Resolves to the first that is
   * still missing. Never rejects, so no request is left running when the call fails.
   */
  async ask(keys: readonly string[], step: Call): Promise<Missing | undefined> {
    const lacking = keys.filter((key) => !this.leases.has(key));
    const results = await Promise.all(lacking.map((key) => this.#ask(key, step)));
    return results.find((each) => each !== undefined);
  }

  async #ask(key: string, step: Call): Promise<Missing | undefined> {
    const released = this.#releases.get(key);
    if (released !== undefined) await step.awaitReleases(released);
    try {
      this.leases.set(key, await step.take(key));
      return undefined;
    } catch (error) {
      return { key, error };
    }
  }

  /** Like `ask`, but rejects if a key is missing. */
  async need(keys: readonly string[], step: Call): Promise<void> {
    const missing = await this.ask(keys, step);
    if (missing !== undefined) throw missing.error;
  }

  release(keys: readonly string[] = [...this.leases.keys()]): void {
    for (const key of keys) {
      const released = this.leases.get(key)?.release();
      if (released !== undefined) this.#releases.set(key, released);
      this.leases.delete(key);
    }
  }

  releaseAll(): Promise<unknown> {
    this.release();
    return Promise.all(this.#releases.values());
  }
}

/**
 * Repeats `gather` until it has left a valid lease on every key, and resolves to those leases in the order of
 * `keys`. Rejects as `Locker.acquire` does, and then holds none.
 */
export async function allOrNone(
  call: Call,
  keys: readonly string[],
  gather: (held: TakenLocks, attempts: number) => Promise<void>,
): Promise<readonly HeldLease[]> {
  const held = new TakenLocks();
  try {
    for (let attempts = 1; ; attempts++) {
      await gather(held, attempts);
      // Suppose the process stalls between two keys. Another host may have the first one by now.
      const key = keys.find((each) => (held.leases.get(each)?.remainingMs ?? 0) === 0);
      if (key === undefined) return keys.map((each) => held.leases.get(each) as HeldLease);
      if (attempts > 1 && !call.isWaiting) {
        const cause = "parts of the lock expired before the rest was granted";
        const tries = { key, attempts, waitedMs: call.wait.waitedMs() };
        throw new NoQuorumError(tries, { cause, nextStep: CHECK_SLOWNESS });
      }
      held.release();
    }
  } catch (error) {
    return call.failAfter(held.releaseAll(), error);
  }
}
