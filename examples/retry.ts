import { QuorumLockError, type Lease, type Locker } from "quorum-lock";

const TEMPORARY = ["LOCK_HELD", "NO_QUORUM", "QUARANTINED"];

export async function runOrDefer(locker: Locker, key: string, work: (lease: Lease) => Promise<void>) {
  let hasStarted = false;
  try {
    await locker.withLock(key, { waitMs: 30_000 }, (lease) => {
      hasStarted = true;
      return work(lease);
    });
    return "done";
  } catch (error) {
    if (!hasStarted && error instanceof QuorumLockError && TEMPORARY.includes(error.code)) return "try-later";
    throw error;
  }
}
