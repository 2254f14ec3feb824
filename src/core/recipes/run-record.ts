/**
 * A lock that shows what has become of the job under a minimum hold. The hold's own lock can't, because it
 * lasts equally long whether its job is running or has ended.
 *
 * The record's key has the run's id, and the hold's owner names the run. The record is renewed while the job
 * runs, so that of a killed job expires like any lease. It never decides who runs a job.
 */
import { confirmEverywhere } from "../locker/hold/detached-lock.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import type { LockerInternals } from "../locker/hold/internals.js";
import { within } from "../locker/time/interruption.js";
import { Wait } from "../locker/wait/wait.js";
import type { ResolvedAcquire } from "../options/calls.js";
import { longTtlMark, watchedSuffix } from "../protocol/owner.js";
import { recordKeyOf } from "../protocol/job-state.js";
import { elapsedMs, type Instant } from "../protocol/time.js";
import { trustedTtlMs } from "../protocol/validity.js";
import { acquireWithMinHold, type MinHold } from "./min-hold.js";

/** Only runs whose holds overlap need different ids. An owner has little room to spare. */
const RUN_ID_LENGTH = 12;
/** A callback that ends sooner takes no record, which would add four requests to the nine of a throttle. */
const BRIEF_JOB_MS = 100;

/**
 * Takes the hold of a callback, which has a record until it is released. Rejects like
 * {@link acquireWithMinHold}. The callback doesn't wait for the record, and a skipped call takes none.
 */
export async function acquireWatchedHold(
  internals: LockerInternals,
  keys: readonly string[],
  options: ResolvedAcquire,
  minHoldMs: number,
): Promise<MinHold> {
  const record = new RunRecord(internals, { ...options, keepAlive: true }, minHoldMs);
  const ownerSuffix = watchedSuffix(record.id, options.ownerSuffix);
  const { leases, release } = await acquireWithMinHold(
    internals,
    keys,
    { ...options, ownerSuffix },
    minHoldMs,
  );

  const { system } = internals.core;
  const timer = system.startTimer("watch", BRIEF_JOB_MS, () => record.keep());
  return {
    leases,
    release() {
      system.cancelTimer(timer);
      return Promise.all([release(), record.end()]);
    },
  };
}

export class RunRecord {
  readonly id: string;
  readonly #internals: LockerInternals;
  readonly #options: ResolvedAcquire;
  readonly #minHoldMs: number;
  readonly #ended = new AbortController();
  #lease: HeldLease | undefined;
  #retaking: Promise<void> = Promise.resolve();

  constructor(internals: LockerInternals, options: ResolvedAcquire, minHoldMs: number) {
    this.#internals = internals;
    this.#options = options;
    this.#minHoldMs = minHoldMs;
    this.id = internals.core.system.newOwner().slice(-RUN_ID_LENGTH);
  }

  /**
   * Rejects like `Locker.acquire`. The record only has a lease's TTL, but its owner allows for that of
   * {@link keepAsSuccess}.
   */
  async take(ofHold: ResolvedAcquire): Promise<void> {
    if (this.#lease !== undefined && this.#lease.remainingMs > 0) return;
    await this.#lease?.release();

    const { core, win, hold } = this.#internals;
    const { maxValidityMs } = core.clockBounds;
    const ttlMs = trustedTtlMs(this.#options.ttlMs, core.clockBounds);
    const ownerSuffix = longTtlMark(this.#minHoldMs + maxValidityMs, maxValidityMs) + ofHold.ownerSuffix;
    const options = { ...ofHold, ttlMs, ownerSuffix };
    this.#lease = hold(await win(recordKeyOf(this.id), options, new Wait(core, options.waitMs)), options);
  }

  /**
   * Takes the record in the background whenever it isn't held. The hold's lease can outlast the record's, so
   * a job may survive an outage that its record doesn't, and would then seem to have ended.
   */
  keep(): void {
    const { signal } = this.#ended;
    if (signal.aborted) return;

    const retake = async (): Promise<void> => {
      await this.take({ ...this.#options, signal, waitMs: Infinity });
      this.keep();
    };
    // It only fails if the job has ended or the locker has stopped. The job's own lease reports the latter.
    const onLost = (): void => void (this.#retaking = retake().catch(() => undefined));
    if (this.#lease === undefined || this.#lease.signal.aborted) onLost();
    else this.#lease.signal.addEventListener("abort", onLost, { signal });
  }

  /**
   * Keeps the record for `maxValidityMs` beyond the hold, which no running job's record lasts. Resolves to
   * false if too few backends have confirmed that.
   */
  async keepAsSuccess(holdEndsAt: Instant): Promise<boolean> {
    // Give a record that is being retaken the time of one ordinary call.
    const { core } = this.#internals;
    await within(core.system, core.tryMs, core.closing, this.#retaking);
    this.#ended.abort();
    const lease = this.#lease;
    if (lease === undefined) return false;

    const restMs = Math.ceil(Math.max(0, elapsedMs(core.system.now(), holdEndsAt)));
    const ttlMs = restMs + core.clockBounds.maxValidityMs;
    const { kind } = await confirmEverywhere(lease, () => lease.extendOnce(ttlMs));
    lease.abandon();
    return kind === "extended";
  }

  /** Removes the record, unless it is that of a success. */
  async end(): Promise<void> {
    this.#ended.abort();
    await this.#retaking;
    await this.#lease?.release();
  }
}
