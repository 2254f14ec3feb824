/**
 * Errors and warnings about the membership: why a locker can't get any lock, or why a backend has no vote.
 */
import {
  BackendError,
  DeploymentMismatchError,
  SameBackendError,
  type QuorumLockError,
  type VoteReport,
} from "../../errors/errors.js";
import { formatList } from "../../errors/format.js";
import { COMPARE_NAMESPACES, FORCE_INIT } from "../../errors/remedies.js";
import type { Membership } from "../../protocol/membership.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { MembershipView } from "./view.js";
import { has, NO_ENDPOINTS, type EndpointSet } from "../endpoint/endpoint-set.js";
import { brokenInvariantText } from "../report/reporter.js";
import type { Warning } from "../report/warning.js";

/**
 * The error that retrying won't fix, if there is one. `mismatches` are the endpoints in use with different
 * settings.
 */
export function problemOf(
  endpoints: readonly Endpoint[],
  view: MembershipView,
  mismatches: ReadonlyMap<Endpoint, BackendError>,
): QuorumLockError | undefined {
  const { quorum, possibleMembers } = view.quorumConfig;
  // This runs for every attempt that wins, so the common case must not allocate.
  const mismatch = mismatches.size === 0 ? undefined : mismatchThatCounts(endpoints, view, mismatches);
  if (mismatch !== undefined) return mismatch;

  // A duplicate has no vote, so locks would stay safe. But its user would count on redundancy that doesn't
  // exist.
  for (const { backend, duplicateOf } of endpoints) {
    if (duplicateOf !== undefined) {
      return new SameBackendError([duplicateOf.backend.name, backend.name], "the same server");
    }
  }

  const [first] = endpoints;
  if (first !== undefined && possibleMembers < quorum) {
    return mismatchError(first, tooFewListed(possibleMembers, endpoints, view));
  }

  return view.isSplitBrainRuledOut || !view.haveAllAnswered ? undefined : splitBrainError(endpoints, view);
}

/**
 * The error for a client whose settings differ from those that the servers store.
 *
 * One stray server doesn't count, or a single misconfigured client could keep all others from starting. The
 * exception is when no other server has reported a membership, because that server is then our only evidence.
 */
export function settingsMismatchOf(
  endpoints: readonly Endpoint[],
  view: MembershipView,
  mismatches: ReadonlyMap<Endpoint, BackendError>,
): QuorumLockError | undefined {
  const [first] = mismatches;
  if (first === undefined || view.quorumConfig.membership !== undefined) {
    return mismatchThatCounts(endpoints, view, mismatches);
  }
  const [{ backend }, cause] = first;
  return new DeploymentMismatchError(backend.name, { cause });
}

/** The endpoints span several deployments, and none of them may reclaim the others' servers. */
export function splitBrainError(
  endpoints: readonly Endpoint[],
  view: MembershipView,
): QuorumLockError | undefined {
  const foreign = endpoints[view.foreignEndpoint() ?? -1];
  return foreign && mismatchError(foreign, splitBrainMessage(endpoints, view));
}

/** Why the membership keeps a client from locking, although its backends may be healthy. */
export function membershipHint(
  endpoints: readonly Endpoint[],
  view: MembershipView,
  listedMembers: number,
): string | undefined {
  const { brokenInvariant, quorumConfig } = view;
  if (brokenInvariant !== undefined) return brokenInvariantText(brokenInvariant);

  const silent = endpoints.filter(({ index }) => !view.hasAnswered(index) || view.isStale(index));
  if (view.isSplitBrainRuledOut || silent.length === 0) {
    if (view.foreignEndpoint() !== undefined) return splitBrainMessage(endpoints, view);
    // `problemOf` misses this case while a silent endpoint could still be a member under another address.
    if (listedMembers < quorumConfig.quorum) return tooFewListed(listedMembers, endpoints, view);

    // A twin's grant looks like any other, so nothing else would say why it wasn't enough.
    const mistaken = endpoints.find(({ index }) => view.isTwin(index));
    return mistaken && twin(mistaken).message;
  }

  if (quorumConfig.membership === undefined) return undefined;
  const names = formatList(silent.map(({ backend }) => backend.name));
  return `${names} must respond at least once, because other clients may hold locks there; remove any backend that is permanently gone from the list`;
}

/**
 * A backend with different settings merely counts as failed, as long as the others can form a quorum.
 * Otherwise one misconfigured client that reaches a restarted server first could stop the whole deployment.
 */
function mismatchThatCounts(
  endpoints: readonly Endpoint[],
  view: MembershipView,
  mismatches: ReadonlyMap<Endpoint, BackendError>,
): QuorumLockError | undefined {
  const { membership, quorum, isSpare } = view.quorumConfig;
  const usable = endpoints.filter(
    (endpoint) => isSpare[endpoint.index] !== true && !mismatches.has(endpoint),
  ).length;
  // Suppose A is in use with different settings, and B and C are empty. We must not treat B and C as a new
  // deployment, because its locks and those of A's clients wouldn't exclude each other.
  const areOthersNew =
    membership === undefined &&
    endpoints.every((endpoint) => mismatches.has(endpoint) || view.hasAnswered(endpoint.index));

  const [mismatch] = mismatches;
  if (mismatch === undefined || (usable >= quorum && !areOthersNew)) return undefined;
  const [{ backend }, cause] = mismatch;
  return new DeploymentMismatchError(backend.name, { cause });
}

function mismatchError({ backend: { name: backend } }: Endpoint, detail: string): DeploymentMismatchError {
  const cause = new BackendError("BACKEND_METADATA_MISMATCH", { backend, detail });
  return new DeploymentMismatchError(backend, { cause });
}

/** `listed` is the number of members in this client's endpoint list. */
function tooFewListed(listed: number, endpoints: readonly Endpoint[], view: MembershipView): string {
  const { size, quorum } = view.quorumConfig;
  if (view.isBootstrapping) {
    return (
      `the bootstrap of ${size} backends was interrupted: list all of them. ` +
      `If some are permanently gone, ${FORCE_INIT} with this client's options`
    );
  }

  const empty = namesIn(view.unrecognized, endpoints);
  if (view.voters !== NO_ENDPOINTS && listed + empty.length >= quorum) {
    return (
      `this client recognizes ${listed} of the ${size} members, too few for a quorum, and finds ${formatList(empty)} empty. ` +
      `First ${COMPARE_NAMESPACES}. ` +
      "A member that restarts empty is only recognized by its original address. If the addresses have changed, take one " +
      "lock with the original addresses, and then run quorum-lock change-servers with the new ones. If the missing members " +
      "are permanently gone, run quorum-lock change-servers with this client's options"
    );
  }

  const hasNoVoters = view.haveAllAnswered && view.voters === NO_ENDPOINTS;
  const ifGone = hasNoVoters
    ? bootstrapAgain(endpoints)
    : "run quorum-lock change-servers with this client's options";
  const counts = `the membership now has ${size} backends and this client lists ${listed} of them, too few for a quorum`;
  const remedy = `add the others. If they are permanently gone, ${ifGone}`;
  return empty.length === 0
    ? `${counts}: ${remedy}`
    : `${counts}. It finds ${formatList(empty)} empty, so first ${COMPARE_NAMESPACES}. If they match, ${remedy}`;
}

/**
 * The remedy when no reachable member stores the membership. The quarantine lets any earlier locks expire.
 */
export function bootstrapAgain(endpoints: readonly Endpoint[]): string {
  return endpoints.every(canQuarantine)
    ? "run quorum-lock quarantine on each remaining backend, listing only those backends, and restart the clients"
    : "stop the clients, delete the metadata record on each remaining backend, and start the clients with only those backends";
}

function canQuarantine({ deployment }: Endpoint): boolean {
  return deployment.restartGuard !== "off";
}

const RESET_BY_HAND = "stop that test's clients and delete the backend's metadata record";

/** How to take back a backend that a test has bootstrapped. */
function resetRemedy(endpoint: Endpoint): string {
  return canQuarantine(endpoint) ? `run quorum-lock quarantine ${endpoint.backend.name}` : RESET_BY_HAND;
}

/** A client can't know which of the deployments is the real one, so an operator has to decide. */
function splitBrainMessage(endpoints: readonly Endpoint[], view: MembershipView): string {
  const groups = new Map<string, string[]>();
  for (const { index, backend } of endpoints) {
    const id = view.deploymentOf(index);
    if (id !== undefined) groups.set(id, [...(groups.get(id) ?? []), backend.name]);
  }

  const listed = [...groups.values()].map(formatList).join(" versus ");
  const reset = endpoints.every(canQuarantine) ? "run quorum-lock quarantine with its name" : RESET_BY_HAND;
  return (
    `these backends were bootstrapped separately: ${listed}. For each one that was only used for a test, ` +
    `${reset}, or remove it from the list`
  );
}

export function listWarning(what: string, backend?: string): Warning {
  return { code: "MEMBERSHIP_MISMATCH", message: `check the list of backends: ${what}`, backend };
}

/** For a running client, which carries on with its own deployment. */
export function foreignWarning(endpoint: Endpoint, view: MembershipView): Warning {
  const { name } = endpoint.backend;
  const effect = view.isMember(endpoint.index) ? "It has no vote" : "New clients with this list are refused";
  return listWarning(
    `${name} belongs to another deployment, whose locks aren't mutually exclusive with this client's. ${effect}. ` +
      `If it was only used for a test, ${resetRemedy(endpoint)}. Otherwise remove it from the list`,
    name,
  );
}

/** What goes wrong if addresses change without `change-servers`. */
export function movedText(names: readonly string[]): string {
  const other = names.length === 1 ? "another address" : "other addresses";
  return (
    `the membership knows ${formatList(names)} by ${other}. If such a server restarts empty, new clients with this ` +
    "list can't restore its vote"
  );
}

export function movedWarning(endpoints: readonly Endpoint[], view: MembershipView): Warning {
  const remedy =
    "If the addresses have changed for all clients, run quorum-lock change-servers with this list";
  return listWarning(`${movedText(namesIn(view.moved, endpoints))}. ${remedy}`);
}

/** Undefined if the `quorum` option is unset, or matches the membership. */
export function ignoredQuorumText(
  configured: number | undefined,
  membership: Membership | undefined,
): string | undefined {
  if (configured === undefined || membership === undefined || configured === membership.quorum)
    return undefined;
  return `the configured quorum of ${configured} is ignored, because the backends store a quorum of ${membership.quorum}`;
}

export const ALIGN_QUORUM =
  "correct the quorum option, or run quorum-lock change-servers with that option to store its value";

function namesIn(set: EndpointSet, endpoints: readonly Endpoint[]): readonly string[] {
  return endpoints.filter(({ index }) => has(set, index)).map(({ backend }) => backend.name);
}

/** How the endpoint list differs from the membership, and what to do about it. Undefined if they match. */
export function listMismatchText(endpoints: readonly Endpoint[], view: MembershipView): string | undefined {
  if (view.listMismatch === undefined) return undefined;
  const counts = `this client lists ${endpoints.length} backends and the membership has ${view.quorumConfig.size}`;
  const names = endpoints
    .filter(({ index }) => view.listMismatch?.includes(index))
    .map(({ backend }) => backend.name);
  const have = names.length === 1 ? "is not a known member and has" : "are not known members and have";
  const difference = names.length === 0 ? counts : `${formatList(names)} ${have} no vote (${counts})`;
  const lacksMembers = endpoints.filter(({ index }) => view.isMember(index)).length < view.quorumConfig.size;
  const hint = lacksMembers && view.unrecognized !== NO_ENDPOINTS ? ` First ${COMPARE_NAMESPACES}.` : "";
  const { quorum, listMajority } = view.quorumConfig;
  const rule =
    listMajority > quorum
      ? ` A lock also needs a majority of the list: ${listMajority} backends, members or not.`
      : "";

  return (
    `${difference}.${rule}${hint} If this client's list is the intended one, run quorum-lock change-servers with it. ` +
    "Otherwise correct the list"
  );
}

/**
 * The error for an attempt that could have had a quorum, but for backends that are in use with different
 * settings.
 */
export function mismatchAmong(
  votes: readonly VoteReport[],
  quorum: number,
): DeploymentMismatchError | undefined {
  const hasOtherSettings = ({ code }: VoteReport): boolean => code === "BACKEND_METADATA_MISMATCH";
  const other = votes.find(hasOtherSettings);
  const possible = votes.filter((each) => hasOtherSettings(each) || !NO_VOTE.has(each.vote)).length;
  if (other?.error === undefined || possible < quorum) return undefined;
  return new DeploymentMismatchError(other.backend, { cause: other.error, votes });
}

const NO_VOTE: ReadonlySet<VoteReport["vote"]> = new Set(["fault", "quarantined"]);

/** The fault of a backend that doesn't store the current membership. */
export function notAMember({ backend: { name } }: Endpoint): BackendError {
  const detail =
    "it doesn't store the current membership (it may be new or have lost its data), so it has no vote";
  return new BackendError("BACKEND_NOT_A_MEMBER", { backend: name, detail });
}

/** The error of `change-servers` for a member that it has no right to take back. */
export function foreignMember(endpoint: Endpoint): BackendError {
  const detail = `it belongs to another deployment, so it has no vote. If it was only used for a test, ${resetRemedy(endpoint)}, and then run this command again`;
  return new BackendError("BACKEND_NOT_A_MEMBER", { backend: endpoint.backend.name, detail });
}

/** The fault of a backend that reports the same member id as another one. */
export function twin({ backend: { name } }: Endpoint): BackendError {
  const detail =
    "it was mistaken for another member after an address change, so it has no vote: run quorum-lock change-servers";
  return new BackendError("BACKEND_NOT_A_MEMBER", { backend: name, detail });
}

export function sameServer(endpoint: Endpoint, other: Endpoint): BackendError {
  const detail = `it is the same server as ${other.backend.name}, and counts only once`;
  return new BackendError("BACKEND_SAME_SERVER", { backend: endpoint.backend.name, detail });
}
