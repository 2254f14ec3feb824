/** The error of a call that got no lock: who has it, or what to do. */
import { freeInMs, failureReason, type AcquireFailureReason } from "../../protocol/tally.js";
import {
  LockHeldError,
  NoQuorumError,
  QuarantinedError,
  type LocalLease,
  type Holder,
  type QuorumLockError,
  type VoteReport,
} from "../../errors/errors.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { LockerCore } from "../core.js";
import { mismatchAmong } from "../membership/problems.js";
import type { LostAttempt } from "../vote/outcome.js";

interface Refused {
  readonly key: string;
  readonly attempts: number;
  readonly waitedMs: number;
  /** The lease of this process that has the key. */
  readonly here: LocalLease | undefined;
  readonly holder: Holder | undefined;
}

export function refusalError(
  core: LockerCore,
  lost: LostAttempt | undefined,
  { here, holder, ...tries }: Refused,
): QuorumLockError {
  const { votes = [] } = lost ?? {};
  const data = { votes, retryAfterMs: lost && freeInMs(lost.tally), ...tries };
  switch (reasonOf(lost)) {
    case "held":
      return new LockHeldError(
        data,
        here ? { kind: "this-process", lease: here, holder } : { kind: "another-owner", holder },
      );
    case "contended":
      return new LockHeldError(data, here ? { kind: "this-process", lease: here } : { kind: "contended" });
    case "quarantined":
      return new QuarantinedError(data, hintFor(core, votes));
    case "no-quorum":
      return mismatchAmong(votes, core.membership.quorum) ?? new NoQuorumError(data, hintFor(core, votes));
  }
}

/** Without an attempt, earlier waiters of this locker had the lock or waited for it. */
export function reasonOf(lost: LostAttempt | undefined): AcquireFailureReason {
  return lost === undefined ? "held" : failureReason(lost.tally);
}

/** The last fault of a backend says more than an answer that a lost attempt did not wait for. */
export function withLastFaults(
  lost: LostAttempt,
  endpoints: readonly Endpoint[],
  ignored?: "BACKEND_TIMEOUT",
): LostAttempt {
  const votes = lost.votes.map((vote, i): VoteReport => {
    const error = vote.vote === "no-answer" ? endpoints[i]?.lastFault : undefined;
    return error === undefined || error.code === ignored
      ? vote
      : { ...vote, vote: "fault", code: error.code, error };
  });
  return { ...lost, votes };
}

function hintFor(core: LockerCore, votes: readonly VoteReport[]): string | undefined {
  const { endpoints, membership } = core;
  const { view } = membership;
  // If the only member is down, a new process sees nothing but the empty servers that were meant to join it.
  const mayHaveGrown =
    membership.quorumConfig.membership === undefined &&
    endpoints.some(({ index }) => view.isEmpty(index)) &&
    !view.haveAllAnswered;
  const aboutList = mayHaveGrown
    ? "backends that were added to a list have no vote until quorum-lock change-servers has been run"
    : membership.listMismatch();

  const hints = [startHint(core, votes), aboutList].filter((hint) => hint !== undefined);
  return hints.length === 0 ? undefined : hints.join("; ");
}

/** The advice for a quarantine that may be that of a new deployment. */
function startHint(
  { endpoints, resolved, membership }: LockerCore,
  votes: readonly VoteReport[],
): string | undefined {
  const untrusted = membership.untrusted();
  if (untrusted !== undefined) return untrusted;
  const { view } = membership;
  // The last attempt may not have waited for all of them.
  const areForgetful =
    endpoints.some(({ index, quarantine }) => view.isEmpty(index) && quarantine === undefined) &&
    endpoints.every(
      ({ index, lastFault }) => view.isEmpty(index) || lastFault !== undefined || !view.isMember(index),
    );
  if (areForgetful) {
    return (
      "no backend that answers can tell which servers decide; the others may. If these are stopped, and no running client " +
      "can reach them, run quorum-lock init with the options of this client"
    );
  }
  if (votes.every(({ vote }) => vote !== "quarantined")) return undefined;
  if (resolved.deployment.restartGuard === "strict") {
    return "if this is the bootstrap of these backends, run quorum-lock init with the same options, once";
  }
  if (!membership.mayBootstrap) return undefined;
  const named = (wanted: VoteReport["vote"]): string[] =>
    votes.filter(({ vote }) => vote === wanted).map(({ backend }) => backend);
  // A fault decides early, so the other backends may not have had the time to answer.
  const failed = named("fault");
  const missing = failed.length > 0 ? failed : named("no-answer");
  if (missing.length === 0) return undefined;
  return `if these backends are new, they start as soon as all of them answer; missing: ${missing.join(", ")}`;
}
