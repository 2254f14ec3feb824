/** The steps of a manual repair: check the servers, send the change to each, and count the confirmations. */
import { NoQuorumError, type VoteReport } from "../errors/errors.js";
import type { LockerContext } from "../locker/context.js";
import type { Endpoint } from "../locker/endpoint/endpoint.js";
import { voteReport } from "../locker/endpoint/vote-report.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import { query, type Answer } from "../locker/query/query.js";
import { isEnough } from "../protocol/quorum.js";
import { elapsedMs } from "../protocol/time.js";
import type { BackendSession, Requester } from "../store/backend.js";

/**
 * Runs `read`, which must ask each backend for its status. Rejects with `DEPLOYMENT_MISMATCH` or
 * `SAME_BACKEND`, because the servers of another membership aren't ours to change. @internal
 */
export async function readOwnServers<T>(context: LockerContext, read: () => Promise<T>): Promise<T> {
  await awaitConnections(context, "all");
  const result = await read();
  const problem = context.servers.problem();
  if (problem !== undefined) throw problem;
  return result;
}

/**
 * Sends a change to all backends, and tolerates unreachable ones. `counted` may turn a reply into a fault.
 * @internal
 */
export function changeEverywhere<T>(
  context: LockerContext,
  call: (session: BackendSession, requester: Requester) => Promise<T>,
  counted: (answer: Answer<T>, endpoint: Endpoint) => Answer<T> = (answer) => answer,
): Promise<readonly { readonly answer: Answer<T>; readonly vote: VoteReport }[]> {
  const { endpoints, system } = context;
  const startedAt = system.now();
  return Promise.all(
    endpoints.map(async (endpoint) => {
      const answer = counted(await query(context, endpoint, call, { once: true }), endpoint);
      const tookMs = elapsedMs(startedAt, system.now());
      if (answer.kind === "fault") return { answer, vote: voteReport(endpoint, answer.error, tookMs) };
      return { answer, vote: { backend: endpoint.backend.name, vote: "confirmed", elapsedMs: tookMs } };
    }),
  );
}

/** Throws `NO_QUORUM` unless a quorum has confirmed. @internal */
export function requireQuorum(
  context: LockerContext,
  { key, votes }: { readonly key: string; readonly votes: readonly VoteReport[] },
  nextStep: string,
): void {
  if (isEnough(context.quorum, votes, ({ vote }) => vote === "confirmed")) return;
  const waitedMs = Math.max(...votes.map(({ elapsedMs }) => elapsedMs));
  throw new NoQuorumError({ key, votes, attempts: 1, waitedMs, retryAfterMs: undefined }, { nextStep });
}
