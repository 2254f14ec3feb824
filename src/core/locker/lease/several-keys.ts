/** One lease that stands for the leases on several keys. */
import type { LockerContext } from "../context.js";
import type { ExtendOptions, LeaseJson, ReleaseOutcome } from "../lease.js";
import { createCallbackController } from "../time/interruption.js";
import type { HeldLease } from "./held-lease.js";
import { lossOf } from "./lease-errors.js";

/** A combined lease on several keys. It is valid as long as the lease on every key is valid. */
export interface MultiLease extends AsyncDisposable {
  /** The keys in the order in which they were passed, without duplicates. */
  readonly keys: readonly string[];
  /**
   * The fencing token of each key, in the order of {@link MultiLease.keys}. Each is higher than all earlier
   * tokens of the same key. Tokens of different keys are not comparable.
   */
  readonly tokens: ReadonlyMap<string, number>;
  /** Aborts as soon as any of the leases is lost, as {@link Lease.signal} does. Its reason names the key. */
  readonly signal: AbortSignal;
  /**
   * The shortest remaining validity in milliseconds. 0 once any of the leases is lost or released, and
   * Infinity without keys.
   */
  readonly remainingMs: number;
  /** Throws `LEASE_LOST` unless all keys have at least `forMs` of validity left (default 0). */
  assertHeld(forMs?: number): void;
  /**
   * Extends all leases to `ttlMs` from now (default: the TTL they were acquired with). Resolves to the
   * shortest validity in milliseconds, or to 0, which means stop, if you release them meanwhile. If any
   * extension fails, the call rejects as {@link Lease.extend} does, although the other leases may have been
   * extended.
   */
  extend(options?: ExtendOptions): Promise<number>;
  /**
   * Releases all locks. It never rejects, and is safe to call again. Resolves to "released" if all were
   * released, to "unknown" if too few backends responded for at least one key, and otherwise to "not-owner".
   */
  release(): Promise<ReleaseOutcome>;
  toJSON(): { readonly leases: readonly LeaseJson[] };
}

/** The locker's own lease behind a {@link MultiLease}. @internal */
export class JoinedLease {
  readonly leases: readonly HeldLease[];
  readonly context: LockerContext;
  #signal: AbortSignal | undefined;

  /** `context` is needed if there may be no leases. */
  constructor(leases: readonly HeldLease[], context: LockerContext = (leases[0] as HeldLease).context) {
    this.leases = leases;
    this.context = context;
  }

  get keys(): readonly string[] {
    return this.leases.map(({ key }) => key);
  }

  get tokens(): ReadonlyMap<string, number> {
    return new Map(this.leases.map(({ key, token }) => [key, token]));
  }

  get signal(): AbortSignal {
    if (this.#signal === undefined) {
      const controller = createCallbackController(this.leases[0]?.asyncContext);
      this.#signal = controller.signal;
      this.abortOnLoss(controller);
    }
    return this.#signal;
  }

  abortOnLoss(controller: AbortController): () => void {
    const cancels = this.leases.map((lease) => lease.abortOnLoss(controller));
    return () => cancels.forEach((cancel) => cancel());
  }

  get remainingMs(): number {
    return Math.min(...this.leases.map(({ remainingMs }) => remainingMs));
  }

  assertHeld(forMs?: number): void {
    const losses = this.leases.map((lease) => lossOf(lease, forMs)).filter((loss) => loss !== undefined);
    // A callback that noticed a loss may have released the other leases, so the loss is the error to report.
    const loss = losses.find((each) => each.reason !== "released") ?? losses[0];
    if (loss !== undefined) throw loss;
  }

  async release(): Promise<ReleaseOutcome> {
    const outcomes = new Set(await Promise.all(this.leases.map((lease) => lease.release())));
    if (outcomes.has("unknown")) return "unknown";
    return outcomes.has("not-owner") ? "not-owner" : "released";
  }
}
