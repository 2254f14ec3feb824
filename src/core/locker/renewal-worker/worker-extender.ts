/**
 * Runs in the renewal worker, and extends leases while the main thread is blocked. It uses the same code and
 * the same membership as the lease itself (`vote/extend.ts`).
 *
 * The worker doesn't know which backends granted the lock, so it starts by assuming that all of them did.
 * Otherwise it would recreate a lock that an operator has force-released. `mayHealUnconfirmed` has the
 * exceptions.
 */
import { describeError, type VoteReport } from "../../errors/errors.js";
import { extendedUntil, mayHealUnconfirmed } from "../../protocol/extension.js";
import { after, elapsedMs, type Instant, type System } from "../../protocol/time.js";
import { trustedTtlMs } from "../../protocol/validity.js";
import { resolveOptions, type LockerOptions } from "../../options/locker.js";
import type { InheritedConfig } from "../membership/view.js";
import { Heartbeat } from "../query/heartbeat.js";
import type { LockerCore } from "../core.js";
import { createCore } from "../create-core.js";
import { createAttemptLocks, type AttemptLocks } from "../vote/attempt-locks.js";
import { extendEverywhere, type ExtensionOutcome } from "../vote/extend.js";
import { BLOCKED_MS, type FoundLease, type LeaseTable } from "./lease-table.js";

/** How often the worker checks the lease table. */
export const LEASE_POLL_INTERVAL_MS = 250;
/** Connections are closed once the main thread has been running again for this long. */
const CLOSE_AFTER_MS = 10_000;
/** By this time, those connections have finished closing. */
const IDLE_AFTER_MS = 2 * CLOSE_AFTER_MS;
/** A lease is extended again once less than this fraction of its trusted TTL is left. */
const EXTEND_BELOW_FRACTION = 0.6;

/** A locker as the renewal worker has opened it. */
export interface OpenedLocker {
  readonly core: LockerCore;
  /** Closes the clients. */
  readonly close?: () => void;
}

interface WatchedLocker extends OpenedLocker {
  readonly heartbeat: Heartbeat;
}

interface ExtendedLease {
  readonly locks: AttemptLocks;
  /** The votes of the last extension. */
  readonly votes: ExtensionOutcome["votes"];
  /** The next extension is due once the lease has less validity left than this. */
  readonly dueBelowMs: number;
}

export interface ExtenderContext {
  /** See {@link leaseClock}. */
  readonly system: System;
  /**
   * Resolves to undefined if the locker's backends can't be opened here. `holdsLease` is for
   * {@link openCore}.
   */
  readonly open: (locker: number, holdsLease: () => boolean) => Promise<OpenedLocker | undefined>;
  /**
   * Called when a locker's extensions start to fail for lack of replies, and with undefined once they succeed
   * again.
   */
  readonly onUnreachable?: (locker: number, reason: string | undefined) => void;
}

/**
 * Gives the worker an estimate of the main thread's clock, on which the leases expire. Not every runtime has
 * a monotonic clock that threads share, so the offset is derived from the main thread's check-ins.
 *
 * The estimate is never ahead, or extensions would count from too late and leases would outlive their locks.
 * At first it lags by the worker's startup time.
 */
export function leaseClock(table: LeaseTable, own: System): System {
  let aheadMs = Number.NEGATIVE_INFINITY;
  const now = (): Instant => {
    // In the other order, a check-in between the two readings would put the estimate ahead forever.
    const { aliveAt } = table;
    const at = own.now();
    aheadMs = Math.max(aheadMs, elapsedMs(at, aliveAt));
    return after(at, aheadMs);
  };
  return { ...own, now, nowIncludingSuspend: now };
}

/** Opens a locker in the renewal worker. */
export function openCore(
  options: LockerOptions,
  inherited: InheritedConfig,
  context: { readonly system: System; readonly holdsLease: () => boolean },
): LockerCore {
  const core = createCore(resolveOptions(options), context);
  core.membership.view.inherit(inherited);
  return core;
}

export class WorkerExtender {
  readonly #table: LeaseTable;
  readonly #context: ExtenderContext;
  /**
   * The leases that were extended during the current block, by owner. Undefined marks a lease that was
   * revoked.
   */
  readonly #extended = new Map<string, ExtendedLease | undefined>();
  readonly #open = new Map<number, Promise<WatchedLocker | undefined>>();
  /** By locker, the lead of the wall clock when its leases were last known to be valid. */
  readonly #provenWallAheadMs = new Map<number, number>();
  /** The lockers that have been reported as unreachable during the current block. */
  readonly #unreachable = new Set<number>();
  #blockedAt: Instant | undefined;
  /** The slots whose leases are being extended. */
  readonly #extending = new Set<number>();

  constructor(table: LeaseTable, context: ExtenderContext) {
    this.#table = table;
    this.#context = context;
  }

  /** True if no connection needs this thread's event loop, so that the thread may sleep. */
  get isIdle(): boolean {
    return this.#blockedAt === undefined;
  }

  /** Extends the leases that need it. Call this every {@link LEASE_POLL_INTERVAL_MS}. */
  poll(): void {
    const now = this.#context.system.nowIncludingSuspend();
    const silentMs = elapsedMs(this.#table.aliveAt, now);
    // A main thread without leases doesn't check in, so its silence is no sign of a block.
    if (silentMs < BLOCKED_MS || this.#table.held(now).next().done === true) {
      this.#extended.clear();
      this.#unreachable.clear();
      const unblockedMs = elapsedMs(this.#blockedAt ?? now, now);
      if (unblockedMs > IDLE_AFTER_MS && this.#open.size === 0) this.#blockedAt = undefined;
      else if (unblockedMs > CLOSE_AFTER_MS) this.#close();
      return;
    }

    this.#blockedAt = now;
    for (const lease of this.#table.held(now)) {
      if (silentMs > lease.maxBlockMs || this.#extending.has(lease.slot) || !this.#isDue(lease, now))
        continue;
      this.#extending.add(lease.slot);
      void this.#extend(lease).finally(() => this.#extending.delete(lease.slot));
    }
  }

  /** The first extension is due at once, because loading a client and connecting may take a while. */
  #isDue({ owner, validUntil, locker }: FoundLease, now: Instant): boolean {
    if (!this.#extended.has(owner)) return true;
    const extended = this.#extended.get(owner);
    if (extended === undefined) return false;
    return elapsedMs(now, validUntil) < extended.dueBelowMs || this.#mayHaveBeenSuspended(locker);
  }

  /**
   * This thread's clock doesn't notice a suspend of the host, after which the leases have expired. The wall
   * clock does, but it may also just have been stepped. An extension tells the two apart, since it fails on
   * locks that have expired.
   */
  #mayHaveBeenSuspended(locker: number): boolean {
    return this.#wallAheadMs() - (this.#provenWallAheadMs.get(locker) ?? Infinity) >= BLOCKED_MS;
  }

  #wallAheadMs(): number {
    return this.#context.system.wallMs() - this.#context.system.now();
  }

  #close(): void {
    for (const opened of this.#open.values()) {
      void opened.then(async (locker) => {
        if (locker === undefined) return;
        locker.heartbeat.stop();
        await Promise.all(locker.core.endpoints.map((endpoint) => endpoint.close()));
        locker.close?.();
      });
    }
    this.#open.clear();
    this.#provenWallAheadMs.clear();
  }

  async #extend(lease: FoundLease): Promise<void> {
    const { locker } = lease;
    const opened = this.#open.get(locker) ?? this.#openWatched(locker);
    this.#open.set(locker, opened);
    const { core, heartbeat } = (await opened) ?? {};
    if (core === undefined) {
      // The next poll tries again, because an install in place may only have taken the files away for a
      // moment.
      if (this.#open.get(locker) === opened) this.#open.delete(locker);
      return;
    }
    heartbeat?.start();

    const { token, ttlMs, validUntil, owner } = lease;
    const sentAt = this.#context.system.nowIncludingSuspend();
    const wallAheadMs = this.#wallAheadMs();
    const before = this.#extended.get(owner);
    if (before !== undefined) allowWhereMissing(before);
    const locks = before?.locks ?? this.#locksOf(lease, { core, sentAt });
    const deadlineMs = core.timeLimitMs(ttlMs);
    const lateVoteMs = core.lateVoteMs(ttlMs, true);
    const request = { locks, token, ttlMs, deadlineMs, lateVoteMs, sentAt, validUntil };
    const { kind, votes } = await extendEverywhere(core, request);

    const dueBelowMs = EXTEND_BELOW_FRACTION * trustedTtlMs(ttlMs, core.clockBounds);
    this.#extended.set(owner, kind === "revoked" ? undefined : { locks, votes, dueBelowMs });
    if (kind === "failed") this.#reportUnreachable(locker, votes());
    if (kind !== "extended") return;
    if (this.#unreachable.delete(locker)) this.#context.onUnreachable?.(locker, undefined);
    this.#provenWallAheadMs.set(locker, wallAheadMs);
    this.#table.extendFromWorker(lease, extendedUntil(validUntil, { sentAt, ttlMs }, core.clockBounds));
  }

  #reportUnreachable(locker: number, votes: readonly VoteReport[]): void {
    const reasons = votes.flatMap((report) => {
      if (report.vote === "no-answer") return [`${report.backend} did not reply`];
      return report.vote === "fault" ? [describeError(report.error)] : [];
    });
    if (reasons.length === 0 || this.#unreachable.has(locker)) return;
    this.#unreachable.add(locker);
    this.#context.onUnreachable?.(locker, reasons.join("; "));
  }

  /**
   * Opens a locker with a heartbeat of its own. If all backends restart empty during the block, a holder must
   * install the membership on them again. Otherwise a new client would bootstrap them and get the same locks.
   */
  async #openWatched(locker: number): Promise<WatchedLocker | undefined> {
    const { system } = this.#context;
    let isOpen = false;
    const holdsLeases = (): boolean => {
      if (!isOpen) return false;
      const now = system.nowIncludingSuspend();
      if (this.#mayHaveBeenSuspended(locker)) return false;
      if (elapsedMs(this.#table.aliveAt, now) < BLOCKED_MS) return false;
      return [...this.#table.held(now)].some((lease) => lease.locker === locker);
    };

    const opened = await this.#context.open(locker, holdsLeases);
    if (opened === undefined) return undefined;
    isOpen = true;
    this.#provenWallAheadMs.set(locker, this.#wallAheadMs());
    const heartbeat = new Heartbeat(opened.core, holdsLeases);
    return { ...opened, heartbeat };
  }

  /**
   * The stage of these locks follows the lease table. So if the main thread releases the lease while an
   * extension is in flight, any lock that the extension recreates is released too.
   */
  #locksOf(
    lease: FoundLease,
    { core, sentAt }: { readonly core: LockerCore; readonly sentAt: Instant },
  ): AttemptLocks {
    const table = this.#table;
    // The holder may have extended the lease by more than its usual TTL.
    const ttlMs = Math.max(lease.ttlMs, elapsedMs(sentAt, lease.validUntil));
    const locks = createAttemptLocks({ ...lease, ttlMs }, core.endpoints.length);
    locks.confirmedUntil.fill(after(sentAt, ttlMs));
    return {
      ...locks,
      get stage() {
        return table.stageOf(lease);
      },
    };
  }
}

/**
 * Lets the next extension create the lock on those backends that haven't confirmed it during this block, and
 * may be healed.
 */
function allowWhereMissing({ locks: { confirmedUntil, confirmedBy }, votes }: ExtendedLease): void {
  const reports = votes();
  const isElsewhere = reports.some(({ vote }) => vote === "granted");
  reports.forEach(({ vote }, index) => {
    const mayHeal = mayHealUnconfirmed({
      isQuarantined: vote === "quarantined",
      lacksLock: vote === "denied",
      isElsewhere,
    });
    if (mayHeal && confirmedBy[index] === undefined) confirmedUntil[index] = Number.NaN;
  });
}
