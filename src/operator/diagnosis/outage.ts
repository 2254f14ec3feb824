/** Which backends are down, and whether the others still form a quorum. It sends no requests. */
import type { Locker } from "../../core/api/locker.js";
import { QuorumLocker } from "../../core/api/quorum-locker.js";
import { formatList } from "../../core/errors/format.js";
import { adviceText, causesText } from "../../core/errors/messages.js";
import {
  availabilityOf,
  expectedVote,
  noQuorumText,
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
  const core = QuorumLocker.coreOf(locker);
  return core.endpoints.map((endpoint) => expectedVote(core, endpoint));
}

/** Why a request of this locker has just missed its quorum. */
export function whyNoQuorum(locker: Locker): string {
  return noQuorumText(QuorumLocker.coreOf(locker));
}

/** `consequence` goes before the advice, which may end in a statement to copy. */
export function outageOf(locker: Locker, consequence?: string): Outage | undefined {
  const core = QuorumLocker.coreOf(locker);
  const { impaired, hasQuorum, counts } = availabilityOf(core);
  const down = impaired.filter(({ vote }) => vote === "fault").map(({ backend }) => backend);
  // A quarantine ends by itself, so it is only worth a warning while it stops locking.
  if (down.length === 0 && hasQuorum) return undefined;

  const headline = hasQuorum
    ? `warning: ${formatList(down)} ${down.length === 1 ? "is" : "are"} unavailable (${counts})`
    : `no quorum (${counts})`;
  const parts = [causesText(impaired), consequence, adviceText(impaired)].filter(Boolean);
  return { hasQuorum, text: `${headline}: ${parts.join("; ")}` };
}
