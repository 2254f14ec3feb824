/**
 * Gives a long lock its full TTL, once its call has all the locks that it needs. Until then, attempts and
 * renewals ask for at most `maxValidityMs`.
 *
 * Suppose an attempt asked for an hour. The server freezes, the call fails, and the process exits. The server
 * then executes the acquire, and the key is locked for an hour that nobody ever held. The same goes for a
 * process that is killed while it holds the first of several keys, and waits for the second.
 */
import { NoQuorumError } from "../errors/errors.js";
import {
  anyOf,
  createInterruption,
  leasesIn,
  sleep,
  within,
  type Call,
  type ExtensionOutcome,
  type HeldLease,
} from "../locker/engine.js";
import { after, elapsedMs } from "../protocol/time.js";
import { retryDelayMs } from "../tuning/backoff.js";

/** Gets the extension that has given a lease its full TTL. Other backends may still answer it. */
export type OnFullTtl = (extension: ExtensionOutcome) => void;

const NOT_EXTENDED = {
  nextStep:
    "the lock was granted but could not be extended to its full TTL, so if this locker closes before the " +
    "backends recover, check the key with quorum-lock inspect",
};

/**
 * Resolves to the leases of `take` once a quorum stores their full TTL. If that fails, it releases them, and
 * starts over or rejects with `NO_QUORUM`. Resolving anyway would turn "once an hour" into "every 30 seconds"
 * if the process then exited.
 */
export async function withFullTtl<T extends HeldLease | readonly HeldLease[]>(
  call: Call,
  take: () => Promise<T>,
  onFullTtl?: OnFullTtl,
): Promise<T> {
  const { clockBounds } = call.engine;
  const { ttlMs } = call.options;
  if (ttlMs <= clockBounds.maxValidityMs) return await take();

  for (let attempts = 1; ; attempts++) {
    const held = await take();
    const leases = leasesIn(held);
    for (const lease of leases) lease.confirmUntilTtlEnds();
    const outcomes = await extendAll(call, leases);
    const failed = leases.find(
      (lease) => outcomes.get(lease)?.kind !== "extended" || lease.remainingMs === 0,
    );
    if (failed === undefined) {
      for (const lease of leases) lease.adoptTtl(ttlMs);
      for (const outcome of outcomes.values()) onFullTtl?.(outcome);
      return held;
    }

    for (const lease of leases) lease.discard();
    call.throwIfInterrupted(failed.key);
    const votes = call.engine.completeVotes(outcomes.get(failed)?.votes() ?? []);
    const waitedMs = call.whole.wait.waitedMs();
    if (!call.isWaiting)
      throw new NoQuorumError({ key: failed.key, votes, attempts, waitedMs }, NOT_EXTENDED);
  }
}

/** Retries until all leases are extended, one is lost, or the time is up. Resolves to the last outcomes. */
async function extendAll(
  { engine, options, deadline, interruption }: Call,
  leases: readonly HeldLease[],
): Promise<ReadonlyMap<HeldLease, ExtensionOutcome>> {
  const { system, resolved } = engine;
  const outcomes = new Map<HeldLease, ExtensionOutcome>();
  const decided = createInterruption();
  const over = anyOf(decided, interruption);

  async function extend(lease: HeldLease): Promise<void> {
    for (let tries = 1; !over.interrupted(); tries++) {
      const outcome = await lease.extendOnce(options.ttlMs);
      if (outcome.kind !== "over") outcomes.set(lease, outcome);
      if (lease.remainingMs === 0) decided.interrupt();
      if (outcome.kind === "extended") return;
      await sleep(system, retryDelayMs(tries, resolved.backoff, system.random()), over);
    }
  }

  // An unanswered extension may still be executed, so giving up early risks the very lock that this file
  // prevents.
  const endsAt = after(system.now(), engine.tryMs);
  const leftMs = (): number => Math.max(deadline.inMs(), elapsedMs(system.now(), endsAt));
  await within(system, leftMs, over, Promise.all(leases.map(extend)));
  decided.interrupt();
  return outcomes;
}
