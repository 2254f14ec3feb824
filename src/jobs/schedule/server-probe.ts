/**
 * Probes the servers on behalf of all scheduled jobs of a locker.
 *
 * Data loss is recorded at the first request after it. If a server restarted yesterday and nobody has talked
 * to it since, the first request at 03:00 would record the loss at 03:00, and the 03:00 run would be skipped
 * as unknown. So the servers are probed before each scheduled time: once early enough for a quarantine to
 * end, and once at the last moment.
 */
import { awaitConnections } from "../../core/locker/query/await-connections.js";
import { probe } from "../../core/locker/query/query.js";
import { MAX_START_DELAY_MS } from "../../core/locker/query/stored-settings.js";
import { orTimeout } from "../../core/locker/time/interruption.js";
import type { LockerCore } from "../../core/locker/core.js";
import { elapsedMs, type Instant } from "../../core/protocol/time.js";

/** Covers a round trip, and a store with a coarse clock. */
const LEAD_MARGIN_MS = 3_000;
/** Jobs that ask for a probe within this time share one. */
const SHARED_MS = 500;

export class ServerProbe {
  /** Settles when the first probe is over. Never rejects. */
  readonly first: Promise<void>;
  /**
   * Resolves when the servers have replied to the first probe or failed, or have delayed a start for long
   * enough.
   */
  readonly firstReplies: Promise<unknown>;
  readonly #core: LockerCore;
  readonly #onChange: () => void;
  /** How long before a scheduled time the servers are probed, the longest first. */
  readonly #leadsMs: readonly number[];
  #probedAt: Instant;
  #fingerprint: string | undefined;

  /** `onChange` is called when a server has restarted or the membership has changed. */
  constructor(core: LockerCore, onChange: () => void) {
    const { clockSkewMs, quarantineMs } = core.resolved.deployment;
    const lastLeadMs = 2 * clockSkewMs + LEAD_MARGIN_MS;
    this.#core = core;
    this.#onChange = onChange;
    this.#leadsMs = [lastLeadMs + quarantineMs, lastLeadMs];
    this.#probedAt = core.system.now();
    const replies = this.#askAll();
    this.firstReplies = orTimeout(core.system, MAX_START_DELAY_MS, replies);
    this.first = this.#actOn(replies);
  }

  /**
   * Probes if a run that is due in `dueInMs` needs it. Returns the time until the next probe, or until the
   * run.
   */
  prepareFor(dueInMs: number): number {
    const leadMs = this.#leadsMs.findLast((ms) => dueInMs <= ms);
    if (leadMs !== undefined) this.probeIfOlderThan(leadMs - dueInMs + SHARED_MS);
    return dueInMs - (this.#leadsMs.find((ms) => dueInMs > ms) ?? 0);
  }

  probeIfOlderThan(ageMs: number): void {
    if (elapsedMs(this.#probedAt, this.#core.system.now()) >= ageMs) void this.#actOn(this.#askAll());
  }

  async #askAll(): Promise<void> {
    const { endpoints, system } = this.#core;
    this.#probedAt = system.now();
    await awaitConnections(this.#core, "quorum");
    // A probe rejects only if the locker is closed.
    await Promise.allSettled(endpoints.map((endpoint) => probe(this.#core, endpoint)));
  }

  async #actOn(replies: Promise<void>): Promise<void> {
    const { endpoints, membership, draining } = this.#core;
    await replies;
    if (draining.interrupted()) return;

    // New servers must be bootstrapped well before the first run, too.
    if (membership.problem() === undefined) await membership.bootstrap();

    const fingerprint = endpoints
      .map(({ identity }) => `${identity?.incarnation} ${identity?.membership}`)
      .join();
    const hasChanged = this.#fingerprint !== undefined && this.#fingerprint !== fingerprint;
    this.#fingerprint = fingerprint;
    if (hasChanged) this.#onChange();
  }
}
