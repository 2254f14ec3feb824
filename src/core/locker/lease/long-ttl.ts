/**
 * A long lock has a TTL beyond `maxValidityMs`, so its lease would expire before it does. Even without
 * `keepAlive`, it is therefore confirmed in the background, by extensions to what is left of that TTL. If
 * they asked for the whole TTL, a lock that nobody releases would never end.
 */
import { after, elapsedMs, latest, type Instant } from "../../protocol/time.js";
import { trustedTtlMs } from "../../protocol/validity.js";
import type { HeldLease } from "./held-lease.js";

/** Call this before the lease's first extension to a long TTL. */
export function confirmUntilTtlEnds(lease: HeldLease): void {
  /** Undefined while the validity reaches that far. */
  let endsAt: Instant | undefined;
  const leftMs = (now: Instant): number =>
    endsAt === undefined ? lease.life.ttlLeftMs(now) : elapsedMs(now, endsAt);

  lease.onExtended = (sentAt, ttlMs) => {
    const end = latest(endsAt ?? sentAt, after(sentAt, ttlMs));
    // The confirmations end once the validity covers the rest. They round down.
    const isCovered = elapsedMs(sentAt, end) < trustedTtlMs(ttlMs, lease.context.clockBounds) + 1;
    endsAt = isCovered ? undefined : end;
    lease.renewal.confirmation = isCovered ? undefined : leftMs;
  };
}

/** From now on, renewals and `extend()` ask for this TTL. */
export function adoptTtl(lease: HeldLease, ttlMs: number): void {
  lease.ttlMs = ttlMs;
  if (lease.renewal.keepsAlive) lease.renewal.start(ttlMs);
}

/** What is left of the TTL of a lock, long or not. */
export function ttlLeftMs({ renewal, life }: HeldLease, now: Instant): number {
  return renewal.confirmation?.(now) ?? life.ttlLeftMs(now);
}
