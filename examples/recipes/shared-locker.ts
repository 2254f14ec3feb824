import type { Locker } from "quorum-lock";
import { openLocker } from "quorum-lock/config";

const cache = globalThis as { locker?: Promise<Locker> };

export function getLocker(): Promise<Locker> {
  cache.locker ??= openLocker().catch((error) => {
    delete cache.locker; // or every later request would get this error
    throw error;
  });
  return cache.locker;
}
