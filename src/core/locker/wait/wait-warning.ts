/** Tells the user why a call is still waiting. */
import { failureReason } from "../../protocol/tally.js";
import { causeKinds } from "../status/availability.js";
import { warnIfQuorumLost } from "../status/outage-warnings.js";
import { isRefusal, type LostAttempt } from "../vote/outcome.js";
import { acquireError } from "./acquire-error.js";
import { waitLeftMs, type Call } from "./call.js";
import { neededDials } from "./retry-window.js";

/** A silent wait that is longer than this looks like a hang. */
const LONG_WAIT_MS = 1_000;

/** If the call goes on waiting, this warns with the error that it would end with now. */
export function warnOfLoss(call: Call, lost: LostAttempt): void {
  const { context, core, key, kind, wait, attempts } = call;
  if (!isRefusal(lost)) warnIfQuorumLost(core);
  // A service may wait for a busy lock all day, so that is only worth a warning on a terminal.
  if (isRefusal(lost) && !core.isOnTerminal) return;

  const isLong = wait.waitedMs() >= LONG_WAIT_MS && waitLeftMs(call) >= LONG_WAIT_MS;
  // Nothing else tells a new process why its first lock takes half a minute.
  const isStartup =
    waitLeftMs(call) > 0 && !core.servers.hasStarted && failureReason(lost.tally) === "quarantined";
  // The error would blame servers that have worked, and are only slow to reconnect.
  const isReconnecting = neededDials(core, lost).some((each) => each.peakLatencyMs !== undefined);
  if (!(isLong || isStartup) || isReconnecting) return;

  if (core.reporter.recordIncident(`wait ${causeKinds(core).join()}`) === "ongoing") return;
  const here = kind.namesHolder ? context.localLease(key) : undefined;
  const waitedMs = wait.ofCall.waitedMs();
  const { message } = acquireError(core, lost, { key, attempts, waitedMs, here, holder: undefined });
  core.reporter.warn({ code: "LONG_WAIT", message: `still waiting: ${message}`, key });
}
