/** Keeps a stalled BullMQ job from overlapping its retry. Replace the declared functions with your own. */
import { DelayedError, Worker, type ConnectionOptions, type Job } from "bullmq";
import { InvalidKeyError, isLockLost, type Lease, type Locker } from "quorum-lock";

type VideoJob = Job<{ id: string; lockLosses?: number }>;

/** A job that blocks the event loop loses its lock every time, and would otherwise never end. */
const MAX_LOCK_LOSSES = 5;

// Add jobs with attempts, for all other errors: queue.add("encode", { id }, { attempts: 3, backoff: 10_000 })
export function encodeVideos(locker: Locker, connection: ConnectionOptions): Worker {
  async function run(job: VideoJob, token?: string): Promise<void> {
    const { id, lockLosses = 0 } = job.data;
    let hasStarted = false;
    try {
      await locker.withLock(`video:${id}`, { waitMs: 3_600_000 }, async (lease) => {
        hasStarted = true;
        if (await isEncoded(id, lease)) return;
        // If the lock was lost, the encoder may have stopped halfway, with or without an error.
        await encode(id, lease.signal).finally(() => lease.assertHeld());
        await markEncoded(id, lease);
      });
    } catch (error) {
      if (hasStarted) {
        if (!isLockLost(error) || lockLosses >= MAX_LOCK_LOSSES) throw error;
        await job.updateData({ ...job.data, lockLosses: lockLosses + 1 });
      } else if (error instanceof InvalidKeyError) {
        throw error; // no other worker could lock this key either
      }

      // This puts the job back without using up one of its attempts.
      await job.moveToDelayed(Date.now() + 1_000, token);
      throw new DelayedError();
    }
  }
  return new Worker("videos", run, { connection });
}

declare function encode(id: string, signal: AbortSignal): Promise<void>;
// These two pass the lease to your database's guard.
declare function isEncoded(id: string, lease: Lease): Promise<boolean>;
declare function markEncoded(id: string, lease: Lease): Promise<void>;
