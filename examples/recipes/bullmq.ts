/** Keeps a stalled BullMQ job from overlapping its retry. Replace the declared functions with your own. */
import { DelayedError, Worker, type ConnectionOptions, type Job } from "bullmq";
import { QuorumLockError, type Locker } from "quorum-lock";

const NOT_THE_JOBS_FAULT = ["CLOSED", "LEASE_LOST", "LOCK_HELD", "NO_QUORUM", "QUARANTINED"];

export function encodeVideos(locker: Locker, connection: ConnectionOptions): Worker {
  async function run(job: Job<{ id: string }>, token?: string): Promise<void> {
    const { id } = job.data;
    try {
      await locker.withLock(`video:${id}`, { waitMs: 3_600_000 }, async (lease) => {
        if (await isEncoded(id)) return;
        // If the lock was lost, the encoder may have stopped halfway, with or without an error.
        await encode(id, lease.signal).finally(() => lease.assertHeld());
        await markEncoded(id);
      });
    } catch (error) {
      if (!(error instanceof QuorumLockError && NOT_THE_JOBS_FAULT.includes(error.code))) throw error;
      // By default, BullMQ never retries a failed job. This puts it back without failing it.
      await job.moveToDelayed(Date.now() + 1_000, token);
      throw new DelayedError();
    }
  }
  return new Worker("videos", run, { connection });
}

declare function encode(id: string, signal: AbortSignal): Promise<void>;
declare function isEncoded(id: string): Promise<boolean>; // in your database
declare function markEncoded(id: string): Promise<void>;
