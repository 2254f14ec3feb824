/** A job that runs while a lease is held. */
import { LeaseLostError } from "../../errors/errors.js";
import type { Lease } from "../report/lease.js";
import { holding } from "../report/reporter.js";

/**
 * Runs `job`, then gives the lease back with `release`. Settles only after the job did: with its result, with
 * its own error, or with `LEASE_LOST`, which carries the result, when the lease was lost meanwhile.
 */
export function runUnder<T, Held extends Pick<Lease, "assertHeld" | "release">>(
  lease: Held,
  job: (lease: Held) => T | Promise<T>,
  release: () => Promise<unknown> = () => lease.release(),
): Promise<T> {
  return holding(lease, async () => {
    let result: T;
    try {
      result = await job(lease);
    } catch (error) {
      // The job's own error says more than anything about the lock.
      await release();
      throw error;
    }
    const loss = lossOf(lease);
    await release();
    if (loss === undefined || loss.reason === "released") return result;
    throw new LeaseLostError(loss, loss.reason, { blockedMs: loss.blockedMs, job: { result } });
  });
}

/** The reason why a lease is not held for `forMs` more; undefined if it is. Reads the clocks first. */
export function lossOf(lease: Pick<Lease, "assertHeld">, forMs?: number): LeaseLostError | undefined {
  try {
    lease.assertHeld(forMs);
    return undefined;
  } catch (error) {
    if (error instanceof LeaseLostError) return error;
    throw error;
  }
}
