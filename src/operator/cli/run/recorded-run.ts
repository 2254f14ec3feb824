/**
 * The minimum hold of `quorum-lock run`, with a record: a second lock, which shows what has become of the
 * job. The minimum hold's own lock can't, because it lasts equally long whether its job is running or has
 * ended. The record's key has the run's id, and the minimum hold's owner names the run. It never decides who
 * runs a job.
 *
 * The record is taken before the minimum hold, is renewed while the command runs, and is kept **after a
 * success**. So a minimum hold that names a run without a record has failed (`failed-run.ts`).
 */
import {
  confirmEverywhere,
  mayPass,
  within,
  type Engine,
  type HeldLease,
} from "../../../core/locker/engine.js";
import type { ResolvedAcquire } from "../../../core/options/calls.js";
import { recordKeyOf, successTtlMs } from "../../../core/protocol/job-state.js";
import { longTtlMark, runSuffix } from "../../../core/protocol/owner.js";
import { after, elapsedMs, type Instant } from "../../../core/protocol/time.js";
import { trustedTtlMs } from "../../../core/protocol/validity.js";
import { takeKeys } from "../../../core/plain/acquire-keys.js";
import type { OnFullTtl } from "../../../core/plain/full-ttl.js";
import { acquireWithMinHold, type MinHoldLease } from "../../../core/recipes/min-hold/min-hold.js";

/** Only runs whose minimum holds overlap need different ids. An owner has little room to spare. */
const RUN_ID_LENGTH = 12;

type MinHoldOptions = ResolvedAcquire & { readonly minHoldMs: number };

export class RecordedRun {
  readonly #engine: Engine;
  readonly #key: string;
  readonly #options: MinHoldOptions;
  readonly #id: string;
  readonly #ended = new AbortController();
  #record: HeldLease | undefined;
  #retaking: Promise<void> = Promise.resolve();
  #minHoldEndsAt: Instant | undefined;

  constructor(engine: Engine, key: string, options: MinHoldOptions) {
    this.#engine = engine;
    this.#key = key;
    this.#options = options;
    this.#id = engine.system.newOwner().slice(-RUN_ID_LENGTH);
  }

  /** Takes the record and the minimum hold. Call {@link end} even if it rejects. */
  async start(): Promise<MinHoldLease> {
    const [engine, key, { minHoldMs }] = [this.#engine, this.#key, this.#options];
    // The record may have used up the call's time, so the key gets its own.
    const takeKey = (options: ResolvedAcquire, onFullTtl?: OnFullTtl): Promise<readonly HeldLease[]> =>
      takeKeys(engine.begin(key, options), [key], onFullTtl);
    const held = await acquireWithMinHold(engine, key, this.#options, async ({ options }, onFullTtl) => {
      await this.#takeRecord(options).catch(async (error: unknown) => {
        // The minimum hold probably can't be had either, but only its own attempt can show that the job has
        // run. If the backends have recovered just now, the try starts over.
        if (mayPass(error)) await (await takeKey(options))[0]?.release();
        throw error;
      });
      return takeKey({ ...options, ownerSuffix: runSuffix(this.#id, options.ownerSuffix) }, onFullTtl);
    });
    this.#minHoldEndsAt = after(engine.system.now(), minHoldMs);
    this.#keepRecord();
    return held;
  }

  /**
   * Keeps the record beyond the minimum hold, for longer than a running job's record lasts. Resolves to false
   * if too few backends have confirmed that, so that later tries may take the run for a failure.
   */
  async recordSuccess(): Promise<boolean> {
    const { system, tryMs, closing, resolved } = this.#engine;
    // Give a record that is being retaken the time of one ordinary call.
    await within(system, tryMs, closing, this.#retaking);
    this.#ended.abort();
    const record = this.#record;
    if (record === undefined || this.#minHoldEndsAt === undefined) return false;

    const restOfMinHoldMs = Math.ceil(Math.max(0, elapsedMs(system.now(), this.#minHoldEndsAt)));
    const ttlMs = successTtlMs(restOfMinHoldMs, resolved);
    const { kind } = await confirmEverywhere(record, () => record.extendOnce(ttlMs));
    record.abandon();
    return kind === "extended";
  }

  /** Removes the record, unless it is that of a success. */
  async end(): Promise<void> {
    this.#ended.abort();
    await this.#retaking;
    await this.#record?.release();
  }

  /** The record only has a lease's TTL, but its owner allows for that of {@link recordSuccess}. */
  async #takeRecord(ofMinHold: ResolvedAcquire): Promise<void> {
    if (this.#record !== undefined && this.#record.remainingMs > 0) return;
    await this.#record?.release();

    const engine = this.#engine;
    const { maxValidityMs } = engine.clockBounds;
    const ttlMs = trustedTtlMs(this.#options.ttlMs, engine.clockBounds);
    const longestMs = successTtlMs(this.#options.minHoldMs, engine.resolved);
    const ownerSuffix = longTtlMark(longestMs, maxValidityMs) + ofMinHold.ownerSuffix;
    const options = { ...ofMinHold, ttlMs, ownerSuffix, keepAlive: true };
    this.#record = engine.startLease(await engine.win(engine.begin(recordKeyOf(this.#id), options)), options);
    this.#record.raiseTokenWithRenewals();
  }

  /**
   * Takes the record in the background whenever it isn't held. The minimum hold's lease can outlast the
   * record's, so a job may survive an outage that its record doesn't, and would then seem to have ended.
   */
  #keepRecord(): void {
    const { signal } = this.#ended;
    // It only fails if the job has ended or the locker has stopped. The job's own lease reports the latter.
    const retake = (): void => {
      this.#retaking = this.#takeRecord({ ...this.#options, signal, waitMs: Infinity }).then(
        () => this.#keepRecord(),
        () => undefined,
      );
    };
    if (signal.aborted) return;
    if (this.#record === undefined || this.#record.signal.aborted) retake();
    else this.#record.signal.addEventListener("abort", retake, { signal });
  }
}
