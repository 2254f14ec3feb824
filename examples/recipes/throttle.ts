import type { Locker } from "quorum-lock";

// if (await throttle(locker, `reminder:${user}`, 3_600_000)) await sendReminder(user);
export async function throttle(locker: Locker, key: string, ttlMs: number): Promise<boolean> {
  const lease = await locker.tryAcquire(key, { ttlMs, keepAlive: false });
  try {
    await lease?.detach();
  } finally {
    await lease?.release(); // only frees the lock if detach has failed
  }
  return lease !== undefined;
}
