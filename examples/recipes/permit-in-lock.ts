import type { Locker, Semaphore } from "quorum-lock";

// #region both
export function encodeVideo(
  locker: Locker,
  encoders: Semaphore,
  encode: (signal: AbortSignal) => Promise<unknown>,
) {
  return locker.withLock("video:7", (lease) =>
    encoders.withPermit({ signal: lease.signal }, (permit) =>
      encode(AbortSignal.any([lease.signal, permit.signal])),
    ),
  );
}
// #endregion
