/**
 * What a locker knows about each backend, and whether that leaves a quorum. Errors, warnings and commands all take
 * their causes from here, so they agree. It sends no requests, and the protocol never depends on it.
 */
import type { BackendError, VoteReport } from "../../errors/errors.js";
import { adviceText, causesText, isSilence } from "../../errors/messages.js";
import { elapsedMs } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import { causeOf } from "../report/status.js";
import { CONNECTION_FAULTS, type Endpoint } from "../endpoint/endpoint.js";

/** A backend's condition, in the form of the vote that it would probably cast now. */
export interface Condition extends VoteReport {
  readonly vote: "fault" | "quarantined" | "not-awaited" | "no-answer";
  readonly error?: BackendError;
}

export interface Availability {
  /** The backends that have failed or are quarantined. */
  readonly impaired: readonly Condition[];
  readonly hasQuorum: boolean;
  /** Such as "1 of 3 voting, 2 needed". */
  readonly counts: string;
}

export function conditionOf({ membership, system }: LockerCore, endpoint: Endpoint): Condition {
  const error = membership.mismatchOf(endpoint) ?? endpoint.standingFault;
  if (error !== undefined) return failed(endpoint, error);

  const now = system.now();
  const { quarantine } = endpoint;
  const common = { backend: endpoint.backend.name, elapsedMs: 0 };
  if (quarantine !== undefined && now < quarantine.endsAt) {
    const remainingMs = elapsedMs(now, quarantine.endsAt);
    return { ...common, vote: "quarantined", remainingMs, ...causeOf(quarantine) };
  }

  // In a new process, a healthy server may still be connecting when the others have already refused.
  const isOverdue = endpoint.suspectInMs(now, true) <= 0;
  return { ...common, vote: isOverdue ? "no-answer" : "not-awaited" };
}

export function availabilityOf(core: LockerCore): Availability {
  return summarize(core, (endpoint) => conditionOf(core, endpoint));
}

/**
 * The availability that explains why a request has just failed. A full or read-only server rejects writes but answers
 * reads, so it may already look healthy again. Recent faults therefore count, unless the standing ones explain it.
 */
export function availabilityAtFailure(core: LockerCore): Availability {
  const standing = availabilityOf(core);
  if (!standing.hasQuorum) return standing;

  return summarize(core, (endpoint) => {
    const error = endpoint.recentFault();
    return error === undefined ? conditionOf(core, endpoint) : failed(endpoint, error);
  });
}

/** The kinds of trouble behind a failure, sorted. A warning is only worth repeating if these have changed. */
export function causeKinds(core: LockerCore): readonly string[] {
  // A server that is down alternates between several codes.
  const kinds = availabilityAtFailure(core).impaired.map(({ code, vote }) =>
    code !== undefined && (CONNECTION_FAULTS.has(code) || code === "BACKEND_UNRESPONSIVE")
      ? "unreachable"
      : (code ?? vote),
  );
  return [...new Set(kinds)].sort();
}

/** Why a request has just missed its quorum, and what to do about it. */
export function noQuorumText(core: LockerCore): string {
  const { impaired } = availabilityAtFailure(core);
  const parts = [causesText(impaired), core.membership.listMismatch(), adviceText(impaired)].filter(Boolean);
  return parts.length === 0 ? "no quorum; run quorum-lock check" : `no quorum: ${parts.join("; ")}`;
}

/**
 * Completes the votes of a failed request, one per endpoint, with what else is known. If B and C refuse connections,
 * every attempt is lost before the healthy A can reply, and the votes alone would report A as silent.
 */
export function withConditions(core: LockerCore, votes: readonly VoteReport[]): readonly VoteReport[] {
  return votes.map((vote, i) => {
    const endpoint = core.endpoints[i];
    // A request that is resent reports its lost connection, even if the new login was then rejected.
    const isSilent =
      vote.vote === "no-answer" ||
      vote.code === "BACKEND_DISCONNECTED" ||
      (vote.error !== undefined && isSilence(vote.error));
    if (endpoint === undefined || !isSilent) return vote;

    const condition = conditionOf(core, endpoint);
    // The latest timeout may be that of an attempt that had only a few milliseconds left.
    if (condition.code === "BACKEND_TIMEOUT") return vote;
    const saysMore = vote.vote === "no-answer" || condition.vote === "fault";
    return saysMore ? { ...condition, elapsedMs: vote.elapsedMs } : vote;
  });
}

/** For an attempt that had its full time, so that a standing timeout counts too. It only replaces missing answers. */
export function withStandingFaults(core: LockerCore, votes: readonly VoteReport[]): readonly VoteReport[] {
  return votes.map((vote, i) => {
    const endpoint = core.endpoints[i];
    const condition = endpoint && vote.vote === "no-answer" ? conditionOf(core, endpoint) : undefined;
    return condition?.vote === "fault" ? { ...condition, elapsedMs: vote.elapsedMs } : vote;
  });
}

function summarize(
  { endpoints, membership }: LockerCore,
  conditionFor: (endpoint: Endpoint) => Condition,
): Availability {
  const isImpaired = ({ vote }: Condition): boolean => vote === "fault" || vote === "quarantined";
  const { size, quorum } = membership;
  const votes = membership.listedMembers().filter((member) => !isImpaired(conditionFor(member))).length;
  return {
    impaired: endpoints.map(conditionFor).filter(isImpaired),
    hasQuorum: votes >= quorum,
    counts: `${votes} of ${size} voting, ${quorum} needed`,
  };
}

function failed({ backend }: Endpoint, error: BackendError): Condition {
  return { backend: backend.name, vote: "fault", elapsedMs: 0, code: error.code, error };
}
