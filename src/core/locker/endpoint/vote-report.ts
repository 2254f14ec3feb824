/** One backend's vote, as errors and events show it. */
import type { AcquireReply, ExtendReply } from "../../store/backend.js";
import { BackendError, type VoteReport } from "../../errors/errors.js";
import { causeOf } from "../report/status.js";
import type { Endpoint } from "./endpoint.js";

/** An undefined `answer` means that there was none within `elapsedMs`. */
export function voteReport(
  endpoint: Endpoint,
  answer: AcquireReply | ExtendReply | BackendError | undefined,
  elapsedMs: number,
): VoteReport {
  const backend = endpoint.backend.name;
  if (answer === undefined) return { backend, vote: "no-answer", elapsedMs };
  if (answer instanceof BackendError) {
    return { backend, vote: "fault", elapsedMs, code: answer.code, error: answer };
  }
  switch (answer.kind) {
    case "granted":
    case "extended":
    case "recreated":
      return { backend, vote: "granted", elapsedMs };
    case "not-owner":
      return { backend, vote: "denied", elapsedMs };
    case "blank":
      return { backend, vote: answer.kind, elapsedMs };
    case "quarantined":
      return {
        backend,
        vote: answer.kind,
        elapsedMs,
        remainingMs: answer.remainingMs,
        ...causeOf(answer.identity),
      };
    case "held":
      if (answer.remainingMs === undefined) return { backend, vote: answer.kind, elapsedMs };
      return { backend, vote: answer.kind, elapsedMs, remainingMs: answer.remainingMs };
  }
}
