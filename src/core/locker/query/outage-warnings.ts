/** Warns when a backend stops voting, and when the quorum is lost. A quorum hides a failed server from every caller. */
import { needsOperator } from "../../errors/errors.js";
import { messageWithoutBackend } from "../../errors/messages.js";
import { withRemedy } from "../../errors/remedies.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { quarantineText } from "../report/event-log.js";
import { noQuorumText, statusOf } from "./condition.js";

/** Trouble that returns within this time belongs to the same outage, so a flapping backend causes one warning. */
const SAME_OUTAGE_MS = 300_000;
const QUORUM = Symbol("quorum");

export class OutageWarnings {
  readonly #core: LockerCore;
  /** When each backend, or the quorum, last failed. */
  readonly #failedAt = new Map<string | typeof QUORUM, Instant>();

  constructor(core: LockerCore) {
    const { reporter, endpoints } = core;
    this.#core = core;
    reporter.on("atRisk", () => this.onFailedVote());
    reporter.on("backendError", ({ backend, error }) =>
      this.#onStop(
        backend,
        `is not voting: ${withRemedy(messageWithoutBackend(error), [error])}`,
        needsOperator(error.code) ? error.code : "",
      ),
    );
    reporter.on("backendQuarantined", (event) => {
      const quarantine = endpoints.find(({ backend }) => backend.name === event.backend)?.quarantine;
      const hasOwnWarning = event.cause === "eviction" || quarantine?.isStartup === true;
      if (!hasOwnWarning) this.#onStop(event.backend, quarantineText(event));
    });
  }

  /**
   * Called when an attempt or an extension has failed. Counting faults would not do: in a rolling restart, B's fault may
   * arrive just before the reply that shows that A is back.
   */
  onFailedVote(): void {
    const core = this.#core;
    const hasStarted = !core.membership.mayBootstrap && core.membership.startupWait() === undefined;
    const mayVote = (endpoint: Endpoint): boolean =>
      !["faulty", "quarantined"].includes(statusOf(core, endpoint).state);
    if (hasStarted && !core.membership.areEnough(mayVote) && this.#startsOutage(QUORUM))
      core.reporter.warn({ code: "QUORUM_LOST", message: `locking has stopped: ${noQuorumText(core)}` });
  }

  /** Each `cause` that needs an operator has its own warning. A server that is full may also die, or the other way round. */
  #onStop(backend: string, text: string, cause = ""): void {
    if (this.#startsOutage(`${backend} ${cause}`))
      this.#core.reporter.warn({ code: "BACKEND_NOT_VOTING", message: `${backend} ${text}`, backend });
  }

  #startsOutage(subject: string | typeof QUORUM): boolean {
    const now = this.#core.system.now();
    const before = this.#failedAt.get(subject);
    this.#failedAt.set(subject, now);
    return before === undefined || elapsedMs(before, now) >= SAME_OUTAGE_MS;
  }
}
