/**
 * The leases that expire job records. A lease lives for weeks even if no key uses it any more, so writes
 * share them. A command that runs every minute would otherwise leave 60,000 behind.
 */
import type { Leases } from "./leases.js";
import { ABSENT } from "./operations.js";
import { realTime } from "../../core/runtime/real-time.js";

/** etcd deletes all keys of an expired lease in one step, so a lease must not have too many. */
const MAX_WRITES = 1_000;
/** A new lease is longer than needed by this fraction, and is reused until that is used up. */
const SPARE = 0.025;

interface JobLease {
  readonly id: string;
  /**
   * Its earliest expiry on both of this host's clocks. The monotonic one stands still while the host is
   * suspended.
   */
  readonly until: { readonly monotonicMs: number; readonly wallMs: number };
}

export class JobLeases {
  readonly #leases;
  #shared: { readonly lease: Promise<JobLease>; writes: number } | undefined;

  constructor(leases: Leases) {
    this.#leases = leases;
  }

  /** A lease with at least `ms` left, and not much more. `current` is the one that the record has now. */
  async lasting(ms: number, current: string = ABSENT): Promise<string> {
    const before = this.#shared;
    // The write that asked for the lease reports a failure.
    const lease = await before?.lease.catch(() => undefined);
    if (
      before !== undefined &&
      lease !== undefined &&
      fits(leftMs(lease), ms) &&
      ++before.writes <= MAX_WRITES
    )
      return lease.id;

    if (current !== ABSENT && fits(1_000 * (await this.#leases.secondsLeft(current)), ms)) return current;
    // A concurrent write has just asked for a new one.
    if (this.#shared !== before && this.#shared !== undefined) return this.lasting(ms);

    const granted = this.#grant(ms * (1 + SPARE));
    this.#shared = { lease: granted, writes: 1 };
    return (await granted).id;
  }

  /** Call this when the server no longer has a lease. */
  discard(): void {
    this.#shared = undefined;
  }

  async #grant(ms: number): Promise<JobLease> {
    const until = { monotonicMs: realTime.monotonicMs() + ms, wallMs: realTime.wallMs() + ms };
    return { id: await this.#leases.grant(ms), until };
  }
}

function leftMs({ until }: JobLease): number {
  return Math.min(until.monotonicMs - realTime.monotonicMs(), until.wallMs - realTime.wallMs());
}

function fits(left: number, neededMs: number): boolean {
  return neededMs <= left && left <= neededMs * (1 + 2 * SPARE);
}
