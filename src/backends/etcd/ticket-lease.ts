/**
 * An etcd lease that the tickets of a session share. It is kept alive while they wait, which costs no disk
 * write.
 */
import type { Leases } from "./leases.js";
import { realTime } from "../../core/runtime/real-time.js";

/** How long the tickets of a dead process stay. Other waiters skip them sooner; see `wait-queue.ts`. */
export const TICKET_LEASE_MS = 10_000;
/** Waiters poll about once a second, so one of their attempts falls between this age and the next. */
const RENEW_AFTER_MS = TICKET_LEASE_MS - 3_000;
/** An older lease may expire before a renewal arrives. */
const REPLACE_AFTER_MS = TICKET_LEASE_MS - 1_000;

export class TicketLease {
  /** How many waiters put their tickets on this lease. */
  users = 0;
  readonly #leases;
  #current: { readonly id: Promise<string>; renewedAtMs: number } | undefined;

  constructor(leases: Pick<Leases, "grant" | "keepAlive">) {
    this.#leases = leases;
  }

  /** The lease for a new ticket. */
  id(): Promise<string> {
    if (this.#current === undefined || ageMs(this.#current) > REPLACE_AFTER_MS) {
      const lease = { id: this.#leases.grant(TICKET_LEASE_MS), renewedAtMs: realTime.monotonicMs() };
      this.#current = lease;
      // The caller gets the error.
      lease.id.catch(() => this.#current === lease && this.discard());
    }
    return this.#current.id;
  }

  /** Call this regularly while a ticket is stored. */
  keepAlive(): void {
    const lease = this.#current;
    if (lease === undefined || ageMs(lease) < RENEW_AFTER_MS) return;
    if (ageMs(lease) > REPLACE_AFTER_MS) return this.discard();

    lease.renewedAtMs = realTime.monotonicMs();
    // If the lease expires, each waiter finds its ticket missing and writes it again, in the same place.
    lease.id.then((id) => this.#leases.keepAlive(id)).catch(() => undefined);
  }

  /** Call this when the server no longer has the lease. */
  discard(): void {
    this.#current = undefined;
  }
}

function ageMs({ renewedAtMs }: { readonly renewedAtMs: number }): number {
  return realTime.monotonicMs() - renewedAtMs;
}
