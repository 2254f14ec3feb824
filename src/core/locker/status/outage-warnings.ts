/**
 * Warns when a backend stops voting, and when the quorum is lost. As long as a quorum is left, no call
 * fails, so nothing else would reveal a failed server.
 */
import { needsOperator } from "../../errors/errors.js";
import { explained } from "../../errors/explain-outage.js";
import { messageWithoutBackend } from "../../errors/messages.js";
import type { LockerContext } from "../context.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { quarantineText } from "../report/event-log.js";
import { whyNoQuorum, backendStatus } from "./availability.js";

export function warnOfOutages(context: LockerContext): void {
  const { reporter } = context;
  const warn = (backend: string, text: string, cause = ""): void => {
    if (reporter.recordIncident(`${backend} ${cause}`) === "new")
      reporter.warn({ code: "BACKEND_NOT_VOTING", message: `${backend} ${text}`, backend });
  };
  reporter.on("atRisk", () => warnIfQuorumLost(context));
  reporter.on("backendError", ({ backend, error }) => {
    // Another membership stops the client, which has a warning or an error of its own.
    if (error.code === "BACKEND_METADATA_MISMATCH") return;
    // A server that is full may then crash, or the other way round, and each needs its own warning.
    const cause = needsOperator(error.code) ? error.code : "";
    warn(backend, `is not granting locks: ${messageWithoutBackend(error)}`, cause);
  });
  reporter.on("backendQuarantined", (event) => {
    // Evictions have a warning of their own.
    if (event.cause !== "eviction") warn(event.backend, quarantineText(event));
  });
}

/**
 * Call this when an attempt or an extension has failed. Counting faults is not enough: in a rolling restart,
 * B's fault may arrive just before the reply that shows that A is back.
 */
export function warnIfQuorumLost(context: LockerContext): void {
  const { servers, reporter } = context;
  if (!servers.hasStarted || servers.seesOtherMembership) return;
  const mayVote = (each: Endpoint): boolean =>
    !["faulty", "quarantined"].includes(backendStatus(context, each).state);
  if (!servers.areEnough(mayVote) && reporter.recordIncident("quorum") === "new")
    reporter.warn({
      code: "QUORUM_LOST",
      message: explained("no quorum, so locking has stopped", whyNoQuorum(context)),
    });
}
