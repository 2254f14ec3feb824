/**
 * What one lease does in the background. While it is held, it is due for a renewal, or else for its expiry.
 * `renewer.ts` tells it when.
 */
import { elapsedMs, type Instant } from "../../protocol/time.js";
import { validityMs } from "../../protocol/validity.js";
import { COPY_DELAY_MS } from "../../tuning/constants.js";
import { renewalDelayMs } from "../../tuning/renewal-delay.js";
import type { LockerContext } from "../context.js";
import { copyLock, type ExtensionOutcome } from "../vote/extend.js";
import type { ReplicatedLock } from "../vote/replicated-lock.js";
import type { LeaseLife } from "./lease-life.js";
import { bucketOf, type Renewer, type Watched } from "./renewer.js";

/**
 * The TTL that an extension asks for, in milliseconds. A function says how much of the lock's present TTL is
 * left when the request is sent. Such an extension confirms the lock without prolonging it.
 */
export type WantedTtl = number | ((now: Instant) => number);

/** At least 1, because a TTL of 0 would only raise the counter. */
export function ttlMsOf(wanted: WantedTtl, now: Instant): number {
  return typeof wanted === "number" ? wanted : Math.max(1, Math.floor(wanted(now)));
}

interface RenewedLease extends Watched {
  readonly context: LockerContext;
  readonly life: LeaseLife;
  readonly lock: ReplicatedLock;
  readonly token: number;
  heldMs(now: Instant): number;
  extendOnce(ttl: WantedTtl): Promise<ExtensionOutcome>;
  lose(reason: "expired"): void;
}

export class Renewal<Lease extends RenewedLease> {
  /** Without `keepAlive`, this confirms a lock that outlasts its lease (`long-ttl.ts`). */
  confirmation: ((now: Instant) => number) | undefined;
  readonly #lease: Lease;
  readonly #renewer: Renewer<Lease>;
  /** The TTL to which `keepAlive` extends the lease, or 0 without it. */
  #keepAliveTtlMs = 0;
  /** Infinity if the lease isn't renewed, or a renewal is under way. */
  #renewAt = Infinity;
  /** The number of consecutive failed renewals. */
  #failures = 0;
  #isCopied = false;

  constructor(lease: Lease, renewer: Renewer<Lease>) {
    this.#lease = lease;
    this.#renewer = renewer;
  }

  /** Keeps extending the lease to `ttlMs`. With 0, the lease only lasts until the lock's TTL has passed. */
  start(ttlMs: number): void {
    this.#keepAliveTtlMs = ttlMs;
    this.#schedule();
  }

  get keepsAlive(): boolean {
    return this.#keepAliveTtlMs > 0;
  }

  /** An extension goes to every backend, so no copy is needed afterwards. */
  onExtended(): void {
    this.#failures = 0;
    this.#isCopied = true;
    this.#schedule();
  }

  get dueAt(): number {
    return Math.ceil(Math.min(this.#lease.life.lossAt, this.#renewAt));
  }

  onDue(now: Instant): void {
    const lease = this.#lease;
    if (now >= lease.life.lossAt) return lease.lose("expired");
    this.#renewAt = Infinity;
    void this.#renewer.limit(async () => {
      const ttl = this.#keepAliveTtlMs || this.confirmation;
      if (ttl === undefined || (await lease.extendOnce(ttl)).kind === "extended") return;
      this.#failures++;
      this.#schedule();
    });
  }

  /** A lock that lasts gets a copy on the backends that hedging has spared. Most busy locks end sooner. */
  onTick(now: Instant): void {
    const { context, life, lock, token } = this.#lease;
    if (this.#isCopied || life.state !== "held" || this.#lease.heldMs(now) < COPY_DELAY_MS) return;
    this.#isCopied = true;
    const ttlMs = ttlMsOf((at) => life.ttlLeftMs(at), now);
    copyLock(context, { lock, token: BigInt(token), ttlMs, outlivesHolder: false });
  }

  #schedule(): void {
    const { context, life } = this.#lease;
    if (life.state !== "held") return;
    const { system, clockBounds, resolved } = context;
    const now = system.now();
    const ttlMs = this.#keepAliveTtlMs || (this.confirmation === undefined ? 0 : clockBounds.maxValidityMs);
    const state = {
      remainingMs: elapsedMs(now, life.validUntil),
      validityMs: validityMs(ttlMs, clockBounds),
      failures: this.#failures,
      failoverMs: resolved.failoverMs,
    };
    this.#renewAt = ttlMs === 0 ? Infinity : bucketOf(now, renewalDelayMs(state, system.random()));
    this.#renewer.watch(this.#lease, now);
  }
}
