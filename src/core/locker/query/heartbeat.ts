/**
 * Probes every backend while this process holds a lease.
 *
 * Suppose all backends restart empty under a long lease that nobody extends. A new client would bootstrap
 * them and get the same lock. The heartbeat finds them within the bootstrap pause, and installs the
 * membership again.
 */
import type { Timer } from "../../protocol/time.js";
import { heartbeatIntervalMs } from "../../protocol/bootstrap-pause.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { LockerCore } from "../core.js";

export class Heartbeat {
  readonly #core: LockerCore;
  readonly #holdsLeases: () => boolean;
  readonly #intervalMs: number;
  #timer: Timer | undefined;

  constructor(core: LockerCore, holdsLeases: () => boolean) {
    this.#core = core;
    this.#holdsLeases = holdsLeases;
    this.#intervalMs = heartbeatIntervalMs(core.resolved.deployment.maxValidityMs);
  }

  /**
   * Called for each new lease. The first probe is immediate: if the grants were slow to arrive, the servers
   * may already have lost the lock, and their bootstrap pause may be running.
   */
  start(): void {
    if (this.#timer !== undefined) return;

    const { endpoints, system } = this.#core;
    for (const endpoint of endpoints) this.#probe(endpoint);
    this.#timer = system.startTimer("watch", this.#intervalMs, () => {
      this.#timer = undefined;
      if (this.#holdsLeases()) this.start();
    });
  }

  stop(): void {
    if (this.#timer !== undefined) this.#core.system.cancelTimer(this.#timer);
  }

  /**
   * Skips the request if the endpoint has recently confirmed the membership. An idle one is asked on every
   * second beat.
   */
  #probe(endpoint: Endpoint): void {
    const { membership, system } = this.#core;
    const askedAt = system.now();
    // On a slow server, probes would take the connections from the extensions. The bootstrap pause only
    // relies on frequent probes of backends that can lose their data.
    const isBusy = endpoint.backend.capabilities.durable && endpoint.inFlight > 0;
    if (!isBusy && !membership.view.wasConfirmed(endpoint.index, askedAt, 1.5 * this.#intervalMs)) {
      endpoint.send({
        kind: "read",
        // If the connection is replaced, waiting for the next beat could outlast the bootstrap pause of the
        // new server.
        repeats: true,
        send: (session) => session.status(),
        onReply: (reply) => membership.handleReply(endpoint, askedAt, reply),
        onFault: (fault) => membership.failed(endpoint, fault),
      });
    }
  }
}
