/**
 * Looks at every backend while this process holds a lease. So a backend that forgot learns soon that its
 * deployment exists, also when nobody extends the lease, and no new process starts the deployment anew.
 */
import { after, type Instant, type Timer } from "../../protocol/time.js";
import { heartbeatIntervalMs } from "../../protocol/timing.js";
import { endQuarantineEarly, mayEndEarly } from "./end-quarantine.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { LockerCore } from "../core.js";

/** The pause before the other backends are asked again about the same quarantine, in looks. */
const ASK_AGAIN_AFTER = 20;

export interface HeldByLocker {
  readonly holdsLeases: () => boolean;
  readonly extendLeases: () => Promise<void>;
}

export class Heartbeat {
  readonly #core: LockerCore;
  readonly #held: HeldByLocker;
  readonly #everyMs: number;
  /** When the others are asked again about the quarantine of a member. */
  readonly #askAt = new Map<Endpoint, Instant>();
  #timer: Timer | undefined;

  constructor(core: LockerCore, held: HeldByLocker) {
    this.#core = core;
    this.#held = held;
    this.#everyMs = heartbeatIntervalMs(core.resolved.deployment.maxTtlMs);
  }

  /**
   * Called with each new lease, and when a quarantine keeps this process from one. Looks at once, since the servers
   * may have forgotten a lock that was won with late answers.
   */
  start(): void {
    if (this.#timer !== undefined) return;
    const { endpoints, system } = this.#core;
    for (const endpoint of endpoints) this.#probe(endpoint);
    this.#timer = system.startTimer("watch", this.#everyMs, () => {
      this.#timer = undefined;
      if (this.#held.holdsLeases()) this.start();
    });
  }

  stop(): void {
    if (this.#timer !== undefined) this.#core.system.cancelTimer(this.#timer);
  }

  /** Asks a member at every second look, unless it has answered another request that was sent since and knew the set. */
  #probe(endpoint: Endpoint): void {
    const { membership, system } = this.#core;
    const askedAt = system.now();
    if (!membership.view.wasConfirmed(endpoint.index, askedAt, 1.5 * this.#everyMs)) {
      endpoint.call(
        (session) => session.status(),
        (reply) => void membership.handleReply(endpoint, askedAt, reply),
        (fault) => membership.failed(endpoint, fault),
      );
    }
    if (mayEndEarly(this.#core, endpoint)) this.#endQuarantineWhenDue(endpoint);
    else this.#askAt.delete(endpoint);
  }

  /**
   * Asks at once, since in a rolling restart the next backend may soon forget, too. Processes look at different
   * times, so that most of them find that another was faster.
   */
  #endQuarantineWhenDue(endpoint: Endpoint): void {
    const now = this.#core.system.now();
    const askAt = this.#askAt.get(endpoint);
    if (askAt !== undefined && now < askAt) return;
    this.#askAt.set(endpoint, after(now, ASK_AGAIN_AFTER * this.#everyMs));
    // The locks of this process need no waiting for, once the backend has them again.
    void this.#held.extendLeases().then(() => endQuarantineEarly(this.#core, endpoint));
  }
}
