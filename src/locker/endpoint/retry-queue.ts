/** Releases that are sent to one backend until it acknowledges them. */
import type { BackendSession } from "../../store/backend.js";
import type { Instant, System, Timer } from "../../protocol/time.js";
import type { BackendError, BackendErrorCode } from "../../errors/errors.js";

/** Sends one request to the backend. */
export interface Caller {
  call(
    request: Delivery["request"],
    onReply: (reply: unknown) => void,
    onFault: (fault: BackendError) => void,
  ): void;
}

export interface Delivery {
  /** A second delivery with the same id takes the place of the first. */
  readonly id: string;
  /** The end of its use; it is dropped then. */
  readonly until: Instant;
  readonly request: (session: BackendSession) => Promise<unknown>;
}

/** Beyond this the oldest delivery is dropped. The TTL of its lock makes that harmless. */
const MAX_DELIVERIES = 1_024;
const DELIVERIES_AT_ONCE = 16;
const MIN_RETRY_DELAY_MS = 50;
const MAX_RETRY_DELAY_MS = 1_000;
/** Faults of one key, which say nothing about the backend. */
export const OF_ONE_KEY: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_WRONG_TYPE",
  "BACKEND_COUNTER_CORRUPT",
]);

export class RetryQueue {
  readonly #system: System;
  readonly #endpoint: Caller;
  readonly #deliveries = new Map<string, Delivery>();
  #timer: Timer | undefined;
  #delayMs = MIN_RETRY_DELAY_MS;
  #closed = false;

  constructor(system: System, endpoint: Caller) {
    this.#system = system;
    this.#endpoint = endpoint;
  }

  get isEmpty(): boolean {
    return this.#deliveries.size === 0;
  }

  /** Sends the delivery now, or later when the backend is known to fail (`isFaulty`). */
  add(delivery: Delivery, isFaulty: boolean): void {
    if (this.#closed) return;
    if (!this.#deliveries.has(delivery.id) && this.#deliveries.size >= MAX_DELIVERIES) {
      const [oldest = ""] = this.#deliveries.keys();
      this.#deliveries.delete(oldest);
    }
    this.#deliveries.set(delivery.id, delivery);
    if (isFaulty) this.#retryIn(this.#delayMs);
    else this.#send(delivery);
  }

  retryNow(): void {
    if (!this.isEmpty) this.#retryIn(0);
  }

  /** Sends the first deliveries once more. Resolves when all of these were answered. */
  async flush(): Promise<void> {
    const sent = [...this.#deliveries.values()].slice(0, DELIVERIES_AT_ONCE).map(
      ({ request }) =>
        new Promise<unknown>((resolve) => {
          this.#endpoint.call(request, resolve, resolve);
        }),
    );
    await Promise.all(sent);
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
    this.#deliveries.clear();
  }

  #retryIn(delayMs: number): void {
    if (this.#closed || (this.#timer !== undefined && delayMs > 0)) return;
    if (this.#timer !== undefined) this.#system.cancelTimer(this.#timer);
    this.#timer = this.#system.startTimer("watch", delayMs, () => {
      this.#timer = undefined;
      this.#retry();
    });
  }

  #retry(): void {
    const now = this.#system.preciseNow();
    let sent = 0;
    for (const delivery of this.#deliveries.values()) {
      if (now >= delivery.until) this.#deliveries.delete(delivery.id);
      else if (sent++ < DELIVERIES_AT_ONCE) this.#send(delivery);
    }
  }

  #send(delivery: Delivery): void {
    const { id } = delivery;
    this.#endpoint.call(
      delivery.request,
      () => {
        if (this.#deliveries.get(id) === delivery) this.#deliveries.delete(id);
        this.#delayMs = MIN_RETRY_DELAY_MS;
        if (!this.isEmpty) this.#retryIn(MIN_RETRY_DELAY_MS);
      },
      (fault) => {
        this.#delayMs = Math.min(this.#delayMs * 2, MAX_RETRY_DELAY_MS);
        if (this.#deliveries.get(id) === delivery) {
          this.#deliveries.delete(id);
          // A key that holds something else holds no lock of ours. Any other failed delivery goes to the end
          // of the queue.
          if (!OF_ONE_KEY.has(fault.code)) this.#deliveries.set(id, delivery);
        }
        if (!this.isEmpty) this.#retryIn(this.#delayMs);
      },
    );
  }
}
