/**
 * Reports when a backend is quarantined, when it votes again, and when another membership stops the client.
 */
import type { BackendError } from "../../errors/errors.js";
import { LEAVE_CACHE } from "../../errors/remedies.js";
import { isAfterEviction } from "../../protocol/metadata-format.js";
import type { Quarantined } from "../../store/backend.js";
import type { LockerContext } from "../context.js";
import type { Endpoint, ServerReply } from "../endpoint/endpoint.js";
import { INCIDENT_GAP_MS } from "../report/reporter.js";
import { causeOf } from "../report/status.js";

/** How long after its last fault a backend is reported as voting again. */
const STEADY_MS = 5_000;

export class ServerReports {
  readonly #context: LockerContext;
  /** The incarnation of each endpoint whose quarantine was last reported. */
  readonly #quarantines = new Map<Endpoint, string>();
  /**
   * The backends whose fault or quarantine has been reported, and how long each must work before we say so.
   */
  readonly #out = new Map<string, number>();

  constructor(context: LockerContext) {
    this.#context = context;
    context.reporter.on("backendError", ({ backend }) => {
      // A backend that fails again soon after its recovery is flapping, and stays "failed" until that is
      // over.
      const steadyMs =
        context.reporter.recordIncident(`out ${backend}`) === "new" ? STEADY_MS : INCIDENT_GAP_MS;
      if (!this.#out.has(backend)) this.#out.set(backend, steadyMs);
    });
  }

  onReply(endpoint: Endpoint, reply: ServerReply): void {
    if (reply.kind !== "quarantined") this.#reportIfVoting(endpoint);
    else if (reply.hasNotStarted !== true) this.#reportQuarantine(endpoint, reply);
  }

  onStopped({ backend, message }: BackendError): void {
    this.#context.reporter.warn({
      code: "DEPLOYMENT_MISMATCH",
      message: `locking has stopped: ${message}`,
      backend,
    });
  }

  #reportIfVoting(endpoint: Endpoint): void {
    const { name: backend } = endpoint.backend;
    const steadyMs = this.#out.get(backend);
    if (steadyMs === undefined || !endpoint.isVoting()) return;
    if (endpoint.sinceFaultMs(this.#context.system.now()) < steadyMs) return;
    this.#out.delete(backend);
    this.#context.reporter.emit("backendVoting", () => ({ backend }));
  }

  #reportQuarantine(endpoint: Endpoint, { remainingMs, identity }: Quarantined): void {
    if (this.#quarantines.get(endpoint) === identity.incarnation) return;
    const { reporter } = this.#context;
    const { name: backend } = endpoint.backend;
    this.#quarantines.set(endpoint, identity.incarnation);
    this.#out.set(backend, STEADY_MS);
    reporter.emit("backendQuarantined", () => ({ backend, remainingMs, ...causeOf(identity) }));

    // With other backends to vote, no call fails, and no error would say how to fix this.
    if (!isAfterEviction(identity.incarnation)) return;
    const what = "ran out of memory and evicts keys, so it is quarantined until that stops";
    reporter.warnOnce(
      { code: "VOLATILE_BACKEND", message: `${backend} ${what}; ${LEAVE_CACHE}`, backend },
      `${backend} evicts`,
    );
  }
}
