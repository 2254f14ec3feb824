/** Which backends are down, and whether the others still form a quorum. It sends no requests. */
import type { Locker } from "../../core/api/locker.js";
import { internalsOf } from "../../core/locker/internals.js";
import type { BackendError } from "../../core/errors/errors.js";
import { explained, explainOutage, type Explanation } from "../../core/errors/explain-outage.js";
import {
  availabilityOf,
  expectedVote,
  whyNoQuorum,
  type ExpectedVote,
} from "../../core/locker/status/availability.js";

interface Outage {
  readonly hasQuorum: boolean;
  readonly text: string;
}

/** True if the warning names this backend and its fault, so that a command needn't repeat them. */
export function isDown(locker: Locker, backend: string): boolean {
  return expectedVotes(locker).some((expected) => expected.backend === backend && expected.vote === "fault");
}

export function expectedVotes(locker: Locker): readonly ExpectedVote[] {
  const context = internalsOf(locker).context;
  return context.endpoints.map((endpoint) => expectedVote(context, endpoint));
}

/** Why a request of this locker has just missed its quorum. */
export function noQuorumCause(locker: Locker): Explanation {
  return whyNoQuorum(internalsOf(locker).context);
}

/** For the faults of one request, which needn't show that their backends are down. */
export function explainFaults(faults: readonly BackendError[]): Explanation {
  return explainOutage(
    faults.map((error) => ({ backend: error.backend, vote: "fault", elapsedMs: 0, error })),
  );
}

export function outageOf(locker: Locker): Outage | undefined {
  const context = internalsOf(locker).context;
  const { impaired, hasQuorum, counts } = availabilityOf(context);
  // A quarantine ends by itself, so it is only worth a warning while it stops locking.
  if (hasQuorum && impaired.every(({ vote }) => vote !== "fault")) return undefined;

  const text = explained(`${hasQuorum ? "warning" : "no quorum"} (${counts})`, explainOutage(impaired));
  return { hasQuorum, text };
}
