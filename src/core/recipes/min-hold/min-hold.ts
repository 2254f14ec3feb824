/**
 * Keeps a lock for a minimum time, even if its callback ends sooner or its process dies. A host whose timer
 * fires a little later then finds the key held, and skips the work. This is ShedLock's `lockAtLeastFor`.
 *
 * The backends store the whole time before the callback starts. From then on, no extension asks for less than
 * the rest of it, and a release only shortens the lock to that rest. `protocol/min-hold.ts` has the rules by
 * which a minimum hold survives a data loss.
 */
import { NoQuorumError } from "../../errors/errors.js";
import { formatMs } from "../../errors/format.js";
import { CHECK_SLOWNESS } from "../../errors/remedies.js";
import {
  confirmEverywhere,
  either,
  lossOf,
  throwIfInterrupted,
  within,
  type Call,
  type Engine,
  type ExtensionOutcome,
  type HeldLease,
  type RunUnderOptions,
} from "../../locker/engine.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import { isTooLate, type MinHold } from "../../protocol/min-hold.js";
import { after, elapsedMs, instant, type Instant } from "../../protocol/time.js";
import { takeKeys } from "../../plain/acquire-keys.js";
import type { OnFullTtl } from "../../plain/full-ttl.js";
import { withTries } from "./with-tries.js";

/** One try of the call. Resolves to the key's one lease. */
type Take = (call: Call, onFullTtl: OnFullTtl) => Promise<readonly HeldLease[]>;

export interface MinHoldLease {
  readonly lease: HeldLease;
  /** Keeps the rest of the minimum hold, unless the job has never started. */
  readonly release: NonNullable<RunUnderOptions["release"]>;
}

/** Rejects as `Locker.acquire` does, and then leaves no minimum hold. */
export async function acquireWithMinHold(
  engine: Engine,
  key: string,
  options: ResolvedAcquire & { readonly minHoldMs: number },
  take: Take = (call, onFullTtl) => takeKeys(call, [key], onFullTtl),
): Promise<MinHoldLease> {
  const { system, closing } = engine;
  const { minHoldMs } = options;
  const startedAt = system.nowIncludingSuspend();
  const isTry = options.waitMs === 0 && (options.retry?.count ?? 0) === 0;
  const minHold: MinHold = { lengthMs: minHoldMs, triedAt: isTry ? startedAt : undefined };
  const longer = { minHold, ...options, ttlMs: Math.max(minHoldMs, options.ttlMs) };
  const call = engine.begin(key, longer);
  let toFullTtl: ExtensionOutcome | undefined;
  const takeOnce = (): ReturnType<Take> => take(call, (extension) => (toFullTtl = extension));
  // A try doesn't wait for a holder, but is repeated until the servers answer.
  const leases = await engine.run(call, isTry ? () => withTries(call, minHoldMs, takeOnce) : takeOnce);
  const lease = leases[0] as HeldLease;

  const endsAt = after(system.now(), minHoldMs);
  lease.keepLockUntil(endsAt);
  lease.adoptTtl(options.ttlMs);

  const copies = new Copies(engine, lease, { endsAt, toFullTtl });
  await within(system, Infinity, either(closing, options.signal), copies.putEverywhere());
  const now = system.nowIncludingSuspend();
  const loss = lossOf(lease);
  if (options.signal?.aborted === true || loss !== undefined || isTooLate(minHold, now)) {
    await giveBack(lease);
    throwIfInterrupted(closing, key, options.signal);
    throw isTooLate(minHold, now) || loss === undefined
      ? tooLateError(key, minHold, elapsedMs(startedAt, now))
      : loss;
  }
  return { lease, release: ({ hasStarted }) => (hasStarted ? copies.release() : giveBack(lease)) };
}

/** The job hasn't started, so its minimum hold would only make the other hosts skip it. */
function giveBack(lease: HeldLease): Promise<unknown> {
  lease.keepLockUntil(undefined);
  lease.discard();
  return lease.release();
}

/**
 * A job that ends this soon after every server has confirmed its minimum hold doesn't ask them again. If B
 * restarts in that second, it lacks the minimum hold just as if it had restarted a second after the job,
 * which calls with a hold allow for (`protocol/min-hold.ts`).
 */
const JUST_CONFIRMED_MS = 1_000;

interface Hold {
  readonly endsAt: Instant;
  /** The extension that has given a long lock its full TTL. */
  readonly toFullTtl: ExtensionOutcome | undefined;
}

/**
 * Puts a minimum hold on every server, before the job starts and after it ends.
 *
 * Suppose the lock is only on A and B when its process ends, and B then restarts. Nobody heals the lock, so
 * once B's quarantine is over, B and C would grant the key to any call without a minimum hold.
 */
class Copies {
  readonly #engine: Engine;
  readonly #lease: HeldLease;
  readonly #endsAt: Instant;
  /** Undefined once it has been used. */
  #toFullTtl: ExtensionOutcome | undefined;
  #confirmedByAllAt = instant(-Infinity);

  constructor(engine: Engine, lease: HeldLease, { endsAt, toFullTtl }: Hold) {
    this.#engine = engine;
    this.#lease = lease;
    this.#endsAt = endsAt;
    this.#toFullTtl = toFullTtl;
  }

  async putEverywhere(): Promise<void> {
    const { system, clockBounds } = this.#engine;
    const now = system.now();
    const outlastsQuarantine = this.#endsAt > after(now, clockBounds.maxValidityMs);
    if (!outlastsQuarantine || elapsedMs(this.#confirmedByAllAt, now) < JUST_CONFIRMED_MS) return;

    const { votes } = await confirmEverywhere(this.#lease, () => this.#extend());
    if (votes().every(({ vote }) => vote === "granted")) this.#confirmedByAllAt = now;
  }

  async release(): Promise<unknown> {
    await this.putEverywhere();
    return this.#lease.release();
  }

  /** The extension to the full TTL went to every server, so it counts as the first. */
  async #extend(): Promise<ExtensionOutcome> {
    const first = this.#toFullTtl;
    this.#toFullTtl = undefined;
    return first ?? this.#lease.extendOnce(this.#lease.ttlMs);
  }
}

function tooLateError(key: string, { lengthMs }: MinHold, waitedMs: number): NoQuorumError {
  const cause = `the grant took ${formatMs(waitedMs)}, so the job may have run elsewhere under a ${formatMs(lengthMs)} minimum hold that has since ended`;
  return new NoQuorumError(
    { key, waitedMs },
    { cause, nextStep: `use a longer minimum hold, or ${CHECK_SLOWNESS}` },
  );
}
