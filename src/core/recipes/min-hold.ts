/**
 * Keeps a lock for a minimum time, even if its callback ends sooner or its process dies. A host whose timer
 * fires a little later then finds the key held, and skips the work. This is ShedLock's `lockAtLeastFor`.
 *
 * The backends store the whole time before the callback starts. From then on, no extension asks for less than
 * the rest of it, and a release only shortens the lock to that rest.
 */
import { NoQuorumError, QuarantinedError, type VoteReport } from "../errors/errors.js";
import { confirmEverywhere } from "../locker/hold/detached-lock.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import type { LockerInternals } from "../locker/hold/internals.js";
import { either, sleep, throwIfInterrupted, within } from "../locker/time/interruption.js";
import type { ResolvedAcquire } from "../options/calls.js";
import { defaultWaitMs } from "../options/locker.js";
import { after, elapsedMs } from "../protocol/time.js";

export interface MinHold {
  readonly leases: readonly HeldLease[];
  readonly release: () => Promise<unknown>;
}

export async function acquireWithMinHold(
  internals: LockerInternals,
  keys: readonly string[],
  options: ResolvedAcquire,
  minHoldMs: number,
): Promise<MinHold> {
  const { core } = internals;
  const longer = { ...options, ttlMs: Math.max(minHoldMs, options.ttlMs), outlivesHolder: true } as const;
  const leases = await (options.waitMs === 0
    ? acquireUnlessHeld(internals, keys, longer, minHoldMs)
    : internals.acquire(keys, longer));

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

  await within(
    core.system,
    Infinity,
    either(core.closing, options.signal),
    Promise.all(leases.map(copyToAll)),
  );
  if (options.signal?.aborted === true) {
    // The work hasn't started, so the hold would only make the other hosts skip it.
    for (const lease of leases) lease.keepLockUntil(undefined);
    await Promise.all(leases.map((lease) => lease.releaseInBatch()));
    throwIfInterrupted(core.closing, keys[0] ?? "", options.signal);
  }
  return { leases, release: () => Promise.all(leases.map(release)) };
}

/** Short enough for every waiting host to see the winner's hold. */
const MAX_RETRY_DELAY_MS = 250;
const GRANTS_NO_OTHER: ReadonlySet<VoteReport["vote"]> = new Set(["granted", "quarantined", "blank"]);

/**
 * Doesn't wait for a holder, but does wait for the servers. If every host gave up during a quarantine, nobody
 * would run this period's job.
 *
 * It only waits for half of the hold while the servers that it can't see could be a quorum. Suppose this host
 * alone is cut off, while another runs the job. If it got the key after that hold had ended, it would run the
 * job again.
 */
async function acquireUnlessHeld(
  { core, acquire }: LockerInternals,
  keys: readonly string[],
  options: ResolvedAcquire,
  minHoldMs: number,
): Promise<readonly HeldLease[]> {
  const { system, resolved, reporter } = core;
  const [key = ""] = keys;
  const closing = core.drain.closingFor(options);
  const quarantineWaitMs = defaultWaitMs(resolved.deployment.quarantineMs);
  const outageWaitMs = Math.min(minHoldMs / 2, quarantineWaitMs);
  let waitedMs = 0;
  let blindMs = 0;

  for (let hasWarned = false; ; hasWarned = true) {
    const askedAt = system.now();
    try {
      return await acquire(keys, options);
    } catch (error) {
      if (!(error instanceof QuarantinedError || error instanceof NoQuorumError)) throw error;
      if (!hasWarned) reporter.warn({ code: "LONG_WAIT", message: `still waiting: ${error.message}`, key });

      const delayMs = Math.min(MAX_RETRY_DELAY_MS, minHoldMs / 4) * (0.5 + system.random() / 2);
      await sleep(system, delayMs, either(closing, options.signal));
      throwIfInterrupted(closing, key, options.signal);

      const tookMs = elapsedMs(askedAt, system.now());
      const grantingNoOther = error.votes.filter(({ vote }) => GRANTS_NO_OTHER.has(vote)).length;
      waitedMs += tookMs;
      if (core.endpoints.length - grantingNoOther >= core.quorum) blindMs += tookMs;
      if (blindMs >= outageWaitMs || waitedMs >= outageWaitMs + quarantineWaitMs) throw error;
    }
  }
}
