/**
 * Keeps a lock for a minimum time, even if its callback ends sooner or its process dies. A host whose timer
 * fires a little later then finds the key held, and skips the work. This is ShedLock's `lockAtLeastFor`.
 *
 * The backends store the whole time before the callback starts. From then on, no extension asks for less than
 * the rest of it, and a release only shortens the lock to that rest.
 */
import { confirmEverywhere } from "../locker/hold/detached-lock.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import type { LockerInternals } from "../locker/hold/internals.js";
import type { ResolvedAcquire } from "../options/calls.js";
import { after } from "../protocol/time.js";

export interface MinHold {
  readonly leases: readonly HeldLease[];
  readonly release: () => Promise<unknown>;
}

export async function acquireWithMinHold(
  { core, acquire }: LockerInternals,
  keys: readonly string[],
  options: ResolvedAcquire,
  minHoldMs: number,
): Promise<MinHold> {
  const leases = await acquire(keys, { ...options, ttlMs: Math.max(minHoldMs, options.ttlMs) });

  const endsAt = after(core.system.now(), minHoldMs);
  for (const lease of leases) {
    lease.keepLockUntil(endsAt);
    lease.adoptTtl(options.ttlMs);
  }

  /**
   * Suppose the lock is only on A and B when its process ends, and B then restarts. Nobody heals the lock, so
   * B and C would grant the key as soon as B's quarantine is over.
   */
  async function copyToAll(lease: HeldLease): Promise<void> {
    const outlastsQuarantine = endsAt > after(core.system.now(), core.clockBounds.maxValidityMs);
    if (outlastsQuarantine) await confirmEverywhere(lease, () => lease.extendOnce(options.ttlMs));
  }

  async function release(lease: HeldLease): Promise<unknown> {
    await copyToAll(lease);
    return lease.releaseInBatch();
  }

  await Promise.all(leases.map(copyToAll));
  return { leases, release: () => Promise.all(leases.map(release)) };
}
