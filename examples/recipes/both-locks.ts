import type { Lease, Locker, MultiLease, WithLockOptions } from "quorum-lock";

type Keys = string | string[];
type LeaseFor<K> = K extends string ? Lease : MultiLease;

declare const locker: Locker;
// Your current code. If your library gives you a signal, pass it to the job.
declare function withOldLock(keys: Keys, job: (signal?: AbortSignal) => Promise<unknown>): Promise<unknown>;

export function withBothLocks<K extends Keys, T>(
  keys: K,
  job: (lease: LeaseFor<K>, signal: AbortSignal) => Promise<T>,
  options: WithLockOptions = {},
) {
  return locker.withLock(keys, options, async (lease) => {
    async function run(oldSignal = new AbortController().signal): Promise<T> {
      const result = await job(lease as LeaseFor<K>, AbortSignal.any([lease.signal, oldSignal]));
      oldSignal.throwIfAborted(); // the job may have returned halfway
      return result;
    }

    let outcome: Promise<T> | undefined;
    try {
      await withOldLock(keys, (signal) => (outcome = run(signal)));
    } catch (error) {
      if (outcome === undefined) throw error; // the job never started
      await outcome; // throws the job's own error
      console.warn("the old lock wasn't released", error);
    }
    return outcome;
  });
}
