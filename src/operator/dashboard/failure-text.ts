import type { Locker } from "../../core/api/locker.js";
import { BackendError, QuorumLockError } from "../../core/errors/errors.js";
import { isDown, outageOf } from "../diagnosis/outage.js";

/** Says why a read has failed. */
export function failureText(locker: Locker, error: unknown): string {
  if (!(error instanceof QuorumLockError)) return `internal error; please report this text: ${String(error)}`;
  if (!(error instanceof BackendError)) return error.message;

  // Without a quorum, the fault of whichever backend failed first would read like the harmless loss of one
  // server.
  const outage = outageOf(locker);
  if (outage === undefined || outage.hasQuorum) return error.message;
  return isDown(locker, error.backend) ? outage.text : `${error.message}; ${outage.text}`;
}
