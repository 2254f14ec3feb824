/** One lease that stands for the leases on several keys. */
import { inspect, type InspectOptions } from "node:util";
import { InvalidOptionError, type LeaseLostError } from "../../errors/errors.js";
import type { HeldLease } from "./held-lease.js";
import type { CallbackLease } from "./callback-scope.js";
import { lossOf } from "./lease-errors.js";
import type { ExtendOptions, LeaseJson, ReleaseOutcome } from "../lease.js";
import { createCallbackController } from "../time/interruption.js";
import { LEASE_PARTS } from "../../runtime/lease-parts.js";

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
   * shortest validity in milliseconds. If any extension fails, the call rejects as {@link Lease.extend} does,
   * although the other leases may have been extended.
   */
  extend(options?: ExtendOptions): Promise<number>;
  /**
   * Releases all locks. It never rejects, and is safe to call again. Resolves to "released" if all were
   * released, to "unknown" if too few backends responded for at least one key, and otherwise to "not-owner".
   */
  release(): Promise<ReleaseOutcome>;
  toJSON(): { readonly leases: readonly LeaseJson[] };
}

/** A {@link MultiLease} with its parts. @internal */
export interface JoinedLease extends MultiLease, Omit<CallbackLease, keyof MultiLease> {
  readonly leases: readonly HeldLease[];
}

/** `core` is needed if there may be no leases. @internal */
export function joinLeases(
  leases: readonly HeldLease[],
  context: HeldLease["context"] = (leases[0] as HeldLease).context,
): JoinedLease {
  return new SeveralLeases(context, leases);
}

class SeveralLeases implements JoinedLease {
  readonly keys: readonly string[];
  readonly tokens: ReadonlyMap<string, number>;
  readonly #leases: readonly HeldLease[];
  readonly #context: HeldLease["context"];
  #signal: AbortSignal | undefined;

  constructor(context: HeldLease["context"], leases: readonly HeldLease[]) {
    this.#context = context;
    this.keys = leases.map(({ key }) => key);
    this.tokens = new Map(leases.map(({ key, token }) => [key, token]));
    this.#leases = leases;
  }

  get leases(): readonly HeldLease[] {
    return this.#leases;
  }

  get [LEASE_PARTS](): readonly HeldLease[] {
    return this.#leases;
  }

  get context(): HeldLease["context"] {
    return this.#context;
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

  keepPastClose(): LeaseLostError | undefined {
    return this.leases.map((lease) => lease.keepPastClose()).find((reason) => reason !== undefined);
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

  async extend(options?: ExtendOptions): Promise<number> {
    await Promise.all(this.leases.map((lease) => lease.extend(options)));
    return this.remainingMs;
  }

  release(): Promise<ReleaseOutcome> {
    const released = this.releaseInBatch();
    this.#context.system.eventLoop?.sendNow();
    return released;
  }

  async releaseInBatch(): Promise<ReleaseOutcome> {
    const outcomes = new Set(await Promise.all(this.leases.map((lease) => lease.releaseInBatch())));
    if (outcomes.has("unknown")) return "unknown";
    return outcomes.has("not-owner") ? "not-owner" : "released";
  }

  /** Not part of {@link MultiLease}. It tells callers without a type checker what to do instead. */
  async detach(): Promise<never> {
    const message =
      "only a lease on a single key can be detached; acquire each key separately, with keepAlive: false";
    throw new InvalidOptionError("key", "a single key for a lease that is detached", this.keys, message);
  }

  toJSON(): { readonly leases: readonly LeaseJson[] } {
    return { leases: this.leases.map((lease) => lease.toJSON()) };
  }

  [inspect.custom](_depth: number, options: InspectOptions): string {
    return `MultiLease ${inspect(this.toJSON().leases, options)}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}
