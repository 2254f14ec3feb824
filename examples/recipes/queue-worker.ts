import { ClosedError, type Locker } from "quorum-lock";

interface Job {
  readonly key: string;
  run(): Promise<void>;
  requeue(): Promise<void>;
}

export async function work(locker: Locker, job: Job): Promise<void> {
  let hasStarted = false;
  try {
    await locker.withLock(job.key, () => {
      hasStarted = true;
      return job.run();
    });
  } catch (error) {
    if (hasStarted || !(error instanceof ClosedError)) throw error;
    await job.requeue();
  }
}
