/** Which backends are down, and whether the others still form a quorum. It sends no requests. */
import type { Locker } from "../../core/api/locker.js";
import { QuorumLocker } from "../../core/api/quorum-locker.js";
import { formatList } from "../../core/errors/format.js";
import { adviceText, causesText, startupTextWithRemedy } from "../../core/errors/messages.js";
import {
  availabilityOf,
  conditionOf,
  noQuorumText,
  type Condition,
} from "../../core/locker/query/condition.js";
import type { QuorumRule } from "../../core/protocol/quorum.js";

interface Outage {
  readonly hasQuorum: boolean;
  readonly text: string;
}

/** True if the warning names this backend and its fault, so that a command needn't repeat them. */
export function isDown(locker: Locker, backend: string): boolean {
  return conditionsOf(locker).some(
    (condition) => condition.backend === backend && condition.vote === "fault",
  );
}

export function conditionsOf(locker: Locker): readonly Condition[] {
  const core = QuorumLocker.coreOf(locker);
  return core.endpoints.map((endpoint) => conditionOf(core, endpoint));
}

/** What a lock needs of the backends, in the order of {@link conditionsOf}. */
export function quorumRuleOf(locker: Locker): QuorumRule {
  return QuorumLocker.coreOf(locker).membership.quorumConfig;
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
  const { size } = core.membership;
  const listed = core.membership.listedMembers().length;
  const unlisted = listed < size ? `this command lists only ${listed} of the ${size} members` : "";
  const startup = down.length === 0 ? core.membership.startupWait() : undefined;
  const causes = startup === undefined ? causesText(impaired) : startupTextWithRemedy(startup);
  const parts = [causes, unlisted, consequence, adviceText(impaired)].filter(Boolean);
  return { hasQuorum, text: `${headline}: ${parts.join("; ")}` };
}
