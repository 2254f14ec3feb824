import type { Locker } from "quorum-lock";

// if (await throttle(locker, `reminder:${user}`, 3_600_000)) await sendReminder(user);
export async function throttle(locker: Locker, key: string, minHoldMs: number): Promise<boolean> {
  return (await locker.tryWithLock(key, { minHoldMs }, () => undefined)) !== undefined;
}
