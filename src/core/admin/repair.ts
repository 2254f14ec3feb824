/** Manual repairs: force-releasing a lock, raising a counter and quarantining a backend. */
import type { LockerCore } from "../locker/core.js";
import type { BackendSession, Requester } from "../store/backend.js";
import { isEnough } from "../protocol/quorum.js";
import { elapsedMs } from "../protocol/time.js";
import {
  InvalidOptionError,
  NoQuorumError,
  formatValue,
  type BackendError,
  type VoteReport,
} from "../errors/errors.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import { peekAt, query, queryStatusOf, type Answer } from "../locker/query/query.js";
import { voteReport } from "../locker/endpoint/vote-report.js";
import { fullName } from "../errors/backend-name.js";

/** The result on one backend. After a fault, the outcome is unknown unless the error code says otherwise. */
export type ForcedRelease =
  | { readonly backend: string; readonly outcome: "released" | "nothing-there" }
  | { readonly backend: string; readonly outcome: "fault"; readonly error: BackendError };

/** The result of a forced release. */
export interface ForceReleaseReport {
  readonly key: string;
  /** True when any backend had a lock. */
  readonly released: boolean;
  readonly backends: readonly ForcedRelease[];
}

/** A key's counter on one backend, after the counter was raised. */
export type RaisedCounter =
  | { readonly backend: string; readonly outcome: "raised"; readonly counter: number }
  | { readonly backend: string; readonly outcome: "fault"; readonly error: BackendError };

/** The result of raising a token. */
export interface RaiseTokenReport {
  readonly key: string;
  /** The requested token. */
  readonly token: number;
  readonly backends: readonly RaisedCounter[];
}

/** The result of quarantining a backend manually. */
export interface QuarantineReport {
  readonly backend: string;
  /** The length of the quarantine in milliseconds. */
  readonly remainingMs: number;
}

/** @internal */
export async function forceReleaseEverywhere(core: LockerCore, key: string): Promise<ForceReleaseReport> {
  const changes = await change(core, (session, requester) => session.forceRelease(key, requester));
  const votes = changes.map(({ vote }) => vote);
  const released = changes.some(({ answer }) => answer.kind === "reply" && answer.reply);
  core.reporter.emit("forceReleased", () => ({ key, released, votes }));
  const nextStep = "the lock may remain on the other backends, so retry once they respond";
  requireQuorum(core, { key, votes }, nextStep);

  const backends = changes.map(({ answer, vote: { backend } }): ForcedRelease => {
    if (answer.kind === "fault") return { backend, outcome: "fault", error: answer.error };
    return { backend, outcome: answer.reply ? "released" : "nothing-there" };
  });
  return { key, released, backends };
}

/** @internal */
export async function raiseEverywhere(
  core: LockerCore,
  { key, token }: { readonly key: string; readonly token: number },
): Promise<RaiseTokenReport> {
  const changes = await change(core, (session, requester) =>
    session.raiseCounter(key, BigInt(token), requester),
  );
  const votes = changes.map(({ vote }) => vote);
  core.reporter.emit("tokenRaised", () => ({ key, token, votes }));
  const nextStep =
    "new tokens may still be lower than the requested value, so retry once more backends respond";
  requireQuorum(core, { key, votes }, nextStep);

  const backends = changes.map(({ answer, vote: { backend } }): RaisedCounter => {
    if (answer.kind === "fault") return { backend, outcome: "fault", error: answer.error };
    return { backend, outcome: "raised", counter: Number(answer.reply) };
  });
  return { key, token, backends };
}

/** @internal */
export async function quarantineBackend(core: LockerCore, given: string): Promise<QuarantineReport> {
  const name = fullName(core.resolved.backends, given);
  const { endpoints } = core;
  const endpoint = endpoints.find(({ backend }) => backend.name === name);
  if (endpoint === undefined) {
    const names = endpoints.map(({ backend }) => formatValue(backend.name)).join(", ");
    throw new InvalidOptionError("quarantine(backend)", `the name of a backend: ${names}`, name);
  }

  await rejectWrongList(core);
  const answer = await query(core, endpoint, (session, requester) => session.quarantine(requester), {
    once: true,
  });
  if (answer.kind === "fault") throw answer.error;
  // This locker reports the quarantine like any other.
  await peekAt(core, endpoint);

  const report: QuarantineReport = { backend: name, remainingMs: endpoint.deployment.quarantineMs };
  core.reporter.emit("quarantineStarted", () => report);
  return report;
}

/** Rejects with `DEPLOYMENT_MISMATCH` or `SAME_BACKEND`. Another list's servers aren't ours to change. */
async function rejectWrongList(core: LockerCore): Promise<void> {
  await awaitConnections(core, "all");
  await queryStatusOf(core, core.endpoints);
  const problem = core.servers.problem();
  if (problem !== undefined) throw problem;
}

/** Sends a change to all backends, and tolerates unreachable ones. */
async function change<T>(
  core: LockerCore,
  call: (session: BackendSession, requester: Requester) => Promise<T>,
): Promise<readonly { readonly answer: Answer<T>; readonly vote: VoteReport }[]> {
  const { endpoints, system } = core;
  await rejectWrongList(core);

  const startedAt = system.now();
  return Promise.all(
    endpoints.map(async (endpoint) => {
      const answer = await query(core, endpoint, call, { once: true });
      const tookMs = elapsedMs(startedAt, system.now());
      if (answer.kind === "fault") return { answer, vote: voteReport(endpoint, answer.error, tookMs) };
      return { answer, vote: { backend: endpoint.backend.name, vote: "confirmed", elapsedMs: tookMs } };
    }),
  );
}

function requireQuorum(
  core: LockerCore,
  { key, votes }: { readonly key: string; readonly votes: readonly VoteReport[] },
  nextStep: string,
): void {
  if (isEnough(core.quorum, votes, ({ vote }) => vote === "confirmed")) return;
  const waitedMs = Math.max(...votes.map(({ elapsedMs }) => elapsedMs));
  throw new NoQuorumError({ key, votes, attempts: 1, waitedMs, retryAfterMs: undefined }, { nextStep });
}
