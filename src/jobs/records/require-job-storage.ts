/** Jobs need every backend to store their records. */
import type { LockerCore } from "../../core/locker/core.js";
import { onlyStoresLocks } from "../../core/store/backend-errors.js";

/**
 * Throws `BACKEND_UNSUPPORTED` for the first backend whose adapter only implements locks. If that is C, jobs
 * could still run on A and B. But they would stop as soon as A fails, in a deployment that seems to tolerate
 * one failure.
 */
export function requireJobStorage({ endpoints }: LockerCore): void {
  const lockOnly = endpoints.find(({ storesJobs }) => !storesJobs);
  if (lockOnly !== undefined) throw onlyStoresLocks(lockOnly.backend.name);
}
