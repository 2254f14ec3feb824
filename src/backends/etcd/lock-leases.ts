/**
 * The leases of locks. Granting or revoking a lease is a write to the cluster's log, as costly as the lock itself. So
 * locks that are taken in quick succession share a lease, and nobody revokes one: a release deletes the lock's key, and
 * the lease expires by itself.
 */
import type { Leases } from "./leases.js";

/** A lease that was granted a moment ago. */
interface RecentLease {
  /** On the clock of `performance.now`. */
  readonly reuseUntilMs: number;
  /** Undefined if the lease has no spare second. The entry then only records that locks are being taken. */
  readonly shared: Promise<string> | undefined;
  uses: number;
  /** The request for its remaining TTL, until that has been sent. */
  pendingCheck: Promise<number> | undefined;
}

// Captured at import, because fake timers in tests replace it.
const { nextTick } = process;

/** A shared lease lasts this much longer than its locks need. */
const SPARE_SECONDS = 1;
/** Less than the spare second, so that the check rarely fails, which would cost a round trip. */
const REUSE_MS = 750;
/** etcd deletes all keys of a lease in one step. */
const MAX_USES = 1_000;

export class LockLeases {
  readonly #leases;
  /** By the TTL of the locks, in seconds. */
  readonly #recent = new Map<number, RecentLease>();

  constructor(leases: Pick<Leases, "grant" | "secondsLeft">) {
    this.#leases = leases;
  }

  /** Resolves to a lease that lasts at least `ttlMs` from this call. Usually takes one round trip. */
  async lasting(ttlMs: number): Promise<string> {
    const seconds = Math.max(1, Math.ceil(ttlMs / 1_000));
    const recent = this.#recent.get(seconds);
    if (recent === undefined || performance.now() > recent.reuseUntilMs) {
      // An occasional lock gets no spare second, which would only delay the takeover after a crash.
      this.#remember(seconds, undefined);
      return this.#leases.grant(seconds * 1_000);
    }
    if (recent.shared === undefined || recent.uses >= MAX_USES) return this.#grantShared(seconds);

    // Only etcd knows how much is left. If this host was suspended since the grant, its clock may have stood still
    // while the lease ran down, and the lock would expire long before its holder expects.
    recent.uses++;
    const [lease, secondsLeft] = await Promise.all([recent.shared, this.#check(recent, recent.shared)]);
    return secondsLeft >= seconds ? lease : this.#grantShared(seconds);
  }

  #grantShared(seconds: number): Promise<string> {
    const lease = this.#leases.grant((seconds + SPARE_SECONDS) * 1_000);
    this.#remember(seconds, lease);
    // The caller reports the error.
    lease.catch(() => {
      if (this.#recent.get(seconds)?.shared === lease) this.#recent.delete(seconds);
    });
    return lease;
  }

  /** Callers share a request only until it is sent. The reply to an earlier request could predate a suspension. */
  #check(recent: RecentLease, shared: Promise<string>): Promise<number> {
    recent.pendingCheck ??= shared.then(async (lease) => {
      await new Promise((resolve) => nextTick(resolve));
      recent.pendingCheck = undefined;
      return this.#leases.secondsLeft(lease);
    });
    return recent.pendingCheck;
  }

  #remember(seconds: number, shared: Promise<string> | undefined): void {
    const nowMs = performance.now();
    for (const [each, { reuseUntilMs }] of this.#recent) if (nowMs > reuseUntilMs) this.#recent.delete(each);
    this.#recent.set(seconds, { reuseUntilMs: nowMs + REUSE_MS, shared, uses: 1, pendingCheck: undefined });
  }
}
