/** Runs a job while a lease is held. */
import { LeaseLostError } from "../../errors/errors.js";
import type { Lease } from "../report/lease.js";
import { JobScope, type JobLease, type ScopeOptions } from "./job-scope.js";

export interface RunUnderOptions extends ScopeOptions {
  /** Gives up a lease that is shared. Default: releases the lease. */
  readonly release?: () => Promise<unknown>;
}

/**
 * Runs `job` in a {@link JobScope}, and then releases the lease. Settles only after the job has: with its result, with
 * its own error, with `TIMEOUT`, or with `LEASE_LOST` if the lease was lost in the meantime.
 */
export function runUnder<T, Held extends JobLease>(
  lease: Held,
  options: RunUnderOptions,
  job: (lease: Held) => T | Promise<T>,
): Promise<T> {
  return releaseAfter(lease, () => new JobScope(lease, options).run(job), options.release);
}

/** The second half of {@link runUnder}, for `work` that opens its own scopes, such as a run with retries. */
export async function releaseAfter<T>(
  lease: Pick<Lease, "assertHeld" | "release">,
  work: () => Promise<T>,
  release: () => Promise<unknown> = () => lease.release(),
): Promise<T> {
  let result: T;
  try {
    result = await work();
  } catch (error) {
    // The job's own error is more useful to the caller than a lost lease.
    await release();
    throw error;
  }

  const loss = lossOf(lease);
  await release();
  if (loss === undefined || loss.reason === "released") return result;
  throw new LeaseLostError(loss, loss.reason, {
    blockedMs: loss.blockedMs,
    outage: loss.outage,
    job: { result },
  });
}

/** The error that `assertHeld(forMs)` would throw, or undefined if the lease is valid for that long. */
export function lossOf(lease: Pick<Lease, "assertHeld">, forMs?: number): LeaseLostError | undefined {
  try {
    lease.assertHeld(forMs);
    return undefined;
  } catch (error) {
    if (error instanceof LeaseLostError) return error;
    throw error;
  }
}
