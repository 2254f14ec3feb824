/**
 * Tracks where an attempt may have left locks, so that all of them are released, whatever order the requests arrive
 * in.
 *
 * A lock that nobody releases is an orphan, and blocks its key for a whole TTL. Five defenses cover different races:
 *
 * 1. The release comes between the read and the write of an acquire. The write isn't sent, because its
 *    caller has given up (`store/caller.ts`).
 * 2. The release overtakes the acquire, whose reply arrives later. {@link handleLateGrant} releases again.
 * 3. The connection breaks while the server is still working on the acquire, so no reply will arrive. The release is
 *    repeated (`onUnanswered` in `attempt-cleanup.ts`).
 * 4. The kernel would retransmit an abandoned acquire long after its release. The socket is reset instead of closed
 *    (`backends/connection/sockets.ts`).
 * 5. A call retries, and runs into its own earlier attempt. It releases again before it reports the key as held
 *    (`wait/own-orphans.ts`).
 */
import type { AsyncContext } from "../../runtime/async-context.js";
import type { BackendError } from "../../errors/errors.js";
import type { Confirmation } from "../../protocol/extension.js";
import { after, instant, type Instant, type System } from "../../protocol/time.js";
import type { Deferral } from "../endpoint/hedging.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { Delivery } from "../endpoint/retry-queue.js";
import { add, complement, has, NO_ENDPOINTS, type EndpointSet } from "../endpoint/endpoint-set.js";

/**
 * What may still happen to an attempt's locks. The stages follow each other in this order.
 *
 * - "live": requests may create and extend them.
 * - "ended": the lease is over, so no further request may create a lock. Those that exist must stay, since the callback may
 *   still be running. If a late reply released them, the next holder could start alongside that callback, long before the TTL
 *   that was meant to cover it had ended.
 * - "released": the attempt has failed, or the holder has released the lease. The release has been sent, so
 *   any further grant must be released too.
 */
export type Stage = "live" | "ended" | "released";

/**
 * The locks that one attempt may have left on the backends. This is all that a lease keeps of its attempt. It must
 * stay small, because a process may hold a hundred thousand leases.
 */
export interface AttemptLocks {
  readonly key: string;
  readonly owner: string;
  /** The longest TTL requested so far. */
  longestTtlMs: number;
  /** The endpoints whose grant arrived after the lock was given up. */
  lateGrants: EndpointSet;
  /** The endpoints that replied "not-owner" to the release, or whose release had to be retried. */
  denials: EndpointSet;
  /** The endpoints that never got a request that could create the lock, and so need no release. */
  untouched: EndpointSet;
  /** The members that hedging skipped at first. Undefined if there are none, or if they may no longer be asked. */
  deferral: Deferral | undefined;
  /** An extension has been sent. It can create the lock on any member, whatever became of the acquire there. */
  extended: boolean;
  /** The endpoints where two requests could each create the lock, so that one release may not be enough. */
  recreated: EndpointSet;
  stage: Stage;
  /** When the lock that each endpoint has confirmed expires, or NaN if it has confirmed none. Read it with {@link confirmation}. */
  readonly confirmedUntil: number[];
  /** The incarnation that gave each of those confirmations. */
  readonly confirmedBy: (string | undefined)[];
  /** Set by the lease if the attempt wins. */
  lease: { readonly asyncContext: AsyncContext; lose(reason: "revoked"): void } | undefined;
}

export function createAttemptLocks(
  { key, owner, ttlMs }: { readonly key: string; readonly owner: string; readonly ttlMs: number },
  n: number,
): AttemptLocks {
  return {
    key,
    owner,
    longestTtlMs: ttlMs,
    lateGrants: NO_ENDPOINTS,
    denials: NO_ENDPOINTS,
    untouched: NO_ENDPOINTS,
    deferral: undefined,
    extended: false,
    recreated: NO_ENDPOINTS,
    stage: "live",
    confirmedUntil: new Array<number>(n).fill(Number.NaN),
    confirmedBy: new Array<string | undefined>(n).fill(undefined),
    lease: undefined,
  };
}

/** The endpoints that were sent a request that may have taken effect. */
export function touched({ untouched }: AttemptLocks): EndpointSet {
  return complement(untouched);
}

export function recordConfirmation(
  locks: AttemptLocks,
  index: number,
  { expiresBy, incarnation }: Confirmation,
): void {
  // A request with a shorter TTL doesn't shorten the lock.
  const isShorter = expiresBy < (locks.confirmedUntil[index] as number);
  if (!isShorter) locks.confirmedUntil[index] = expiresBy;
  locks.confirmedBy[index] = incarnation;
}

/**
 * Records an extension by the renewal worker. The worker doesn't say which members confirmed it, so this assumes
 * that every member that had confirmed the lock before has done so again.
 */
export function recordWorkerConfirmation({ confirmedUntil }: AttemptLocks, expiresBy: Instant): void {
  confirmedUntil.forEach((before, index) => {
    if (before < expiresBy) confirmedUntil[index] = expiresBy;
  });
}

export function confirmation(locks: AttemptLocks, index: number): Confirmation | undefined {
  const at = locks.confirmedUntil[index];
  if (at === undefined || Number.isNaN(at)) return undefined;
  return { expiresBy: instant(at), incarnation: locks.confirmedBy[index] };
}

/** A release that is retried until the backend acknowledges it, or until the lock must have expired. */
export function releaseDelivery(system: System, locks: AttemptLocks): Delivery {
  return {
    id: `release ${locks.owner}`,
    // A delayed acquire could be executed at any time, but twice the TTL covers any realistic delay.
    until: after(system.now(), 2 * locks.longestTtlMs),
    request: (session) => session.release(locks.key, locks.owner),
  };
}

/**
 * Handles a grant that arrives after we gave up the lock and sent its release.
 *
 * Usually the backend executed the acquire first, and the release has already removed the lock. But the release can
 * overtake the acquire. It then finds no lock (a denial), or removes one that another request had created. In both
 * cases the late acquire leaves a lock that would block the key for a whole TTL, so we release again.
 */
export function handleLateGrant(system: System, locks: AttemptLocks, endpoint: Endpoint): void {
  const { index } = endpoint;
  locks.lateGrants = add(locks.lateGrants, index);

  const releaseMayHaveComeFirst = has(locks.denials, index) || has(locks.recreated, index);
  if (releaseMayHaveComeFirst) endpoint.deliver(releaseDelivery(system, locks));
}

/**
 * Handles a request that fails after we gave up the lock. Suppose an acquire is stuck on a stalled connection, and its
 * release overtakes it on another. The acquire is then executed, and its connection is abandoned before the reply gets
 * through. So a request whose outcome is unknown has to be treated like a late grant.
 */
export function handleLateFault(
  system: System,
  locks: AttemptLocks,
  endpoint: Endpoint,
  fault: BackendError,
): void {
  if (fault.effect === "unknown") handleLateGrant(system, locks, endpoint);
}

/** Handles a release that found no lock. This is {@link handleLateGrant} with the two replies in the other order. */
export function handleDenial(system: System, locks: AttemptLocks, endpoint: Endpoint): void {
  locks.denials = add(locks.denials, endpoint.index);
  if (has(locks.lateGrants, endpoint.index)) endpoint.deliver(releaseDelivery(system, locks));
}

/**
 * Retries a release that has failed. The retry may overtake an acquire that is still stuck, and we never see its reply,
 * so it counts as a denial.
 */
export function handleFailedRelease(system: System, locks: AttemptLocks, endpoint: Endpoint): void {
  locks.denials = add(locks.denials, endpoint.index);
  endpoint.deliver(releaseDelivery(system, locks));
}
