/**
 * The set of servers that decide. Every server stores the whole set. The list of a program only says how to reach the
 * servers, so old and new versions of a program go by the same set. `protocol/reconfiguration.ts` moves it.
 *
 * 1. The newest stored set decides, by a majority of all its servers, named by the program or not.
 * 2. A vote counts only if its server stores the very set by which the program counts ({@link isVoter}).
 * 3. The first version of a set needs all its servers. Two bootstraps with different lists may overlap, and a server
 *    stores one set, so only one of them can be complete ({@link completed}).
 * 4. An empty server does not vote, however long it waits, until a program tells it the set ({@link mayInstall}).
 */
import { broken } from "./assert.js";

/** Any `quorum` of these servers decided, or may still believe so. */
export interface Voters {
  /** Short hashes of the servers' addresses. */
  readonly ids: readonly string[];
  readonly quorum: number;
}

export interface Membership extends Voters {
  /** Drawn at the bootstrap; the same for the life of a deployment. */
  readonly deploymentId: string;
  readonly version: number;
  /** Drawn by each change, so that two changes that never met make different sets. */
  readonly changeId: string;
  /** The set before this one, if there was one. */
  readonly previous: readonly Voters[];
}

/** The set as one server stores it. */
export interface StoredMembership extends Membership {
  /** The id of that server. */
  readonly self: string;
}

/** The version that needs all servers, since the bootstrap may not be complete. */
const BOOTSTRAPPING = 1;
const BOOTSTRAPPED = 2;
const FIRST_CHANGE_ID = "0";
/** Versions from here on are of deployments that an operator began, in seconds since 1970. */
const FIRST_FORCED_VERSION = 1_000_000_000;

/** A set for new servers. A single server is complete as soon as it stores its set. */
export function initialMembership(deploymentId: string, { ids, quorum }: Voters): Membership {
  const version = ids.length === 1 ? BOOTSTRAPPED : BOOTSTRAPPING;
  return { deploymentId, version, changeId: FIRST_CHANGE_ID, ids, quorum, previous: [] };
}

/** Begins anew with servers that an operator vouches for. Not all of them need to answer. `wallMs` tells which was last. */
export function forcedMembership(deploymentId: string, { ids, quorum }: Voters, wallMs: number): Membership {
  const version = Math.max(FIRST_FORCED_VERSION, Math.floor(wallMs / 1_000));
  return { deploymentId, version, changeId: FIRST_CHANGE_ID, ids, quorum, previous: [] };
}

/** The invariant that a membership breaks, if there is one. */
export function brokenMembershipInvariantOf({ ids, quorum, version }: Membership): string | undefined {
  if (new Set(ids).size < ids.length) return "every member has an id of its own";
  if (!Number.isInteger(quorum) || quorum > ids.length) return "the members can form a quorum";
  if (2 * quorum <= ids.length) return "any two quorums share a server";
  if (version < BOOTSTRAPPING) return "versions begin at 1";
  return undefined;
}

/** `NAME/VERSION.DRAW/SELF/ID.ID.ID/QUORUM`, and the former sets as `/ID.ID/QUORUM` each. */
export function formatMembership(membership: StoredMembership): string {
  // Every membership passes here on its way to a server, where a flaw would outlive this process.
  const invariant = brokenMembershipInvariantOf(membership);
  if (invariant !== undefined) broken(invariant);

  const { deploymentId, version, changeId, self, ids, quorum, previous } = membership;
  const voters = [{ ids, quorum }, ...previous].map((each) => `${each.ids.join(".")}/${each.quorum}`);
  return [deploymentId, `${version}.${changeId}`, self, ...voters].join("/");
}

/** Undefined for a text of another form. */
export function parseMembership(text: string = ""): StoredMembership | undefined {
  const [deploymentId, change, self, ...rest] = text.split("/");
  const [, version, changeId] = /^(\d+)\.(\w+)$/.exec(change ?? "") ?? [];
  if (deploymentId === undefined || self === undefined || changeId === undefined) return undefined;
  const voters: Voters[] = [];
  for (let i = 0; i + 1 < rest.length; i += 2) {
    voters.push({ ids: (rest[i] as string).split("."), quorum: Number(rest[i + 1]) });
  }
  const [present, ...previous] = voters;
  return present && { deploymentId, version: Number(version), changeId, self, ...present, previous };
}

/** The first set is the same one before and after it is complete. */
export function isSameMembership(one: Membership, other: Membership): boolean {
  return one.deploymentId === other.deploymentId && one.changeId === other.changeId;
}

/**
 * Programs that know the servers by other addresses may begin the same first set at once. Then the ids that come first
 * in the alphabet count as newer, so that all servers end with the same.
 */
export function isNewer(one: Membership, other: Membership): boolean {
  const isFirst =
    isSameMembership(one, other) && one.version === other.version && one.ids.join() < other.ids.join();
  return isFirst || (one.deploymentId === other.deploymentId && one.version > other.version);
}

/** What a program tells a server that knows an older version of the set. `ids`: by which the program knows the server. */
export function upgradeFor(
  stored: StoredMembership,
  membership: Membership,
  ids: readonly string[],
): StoredMembership | undefined {
  if (!isNewer(membership, stored)) return undefined;
  if (!isSameMembership(membership, stored)) return { ...membership, self: stored.self };
  const self = ids.find((id) => membership.ids.includes(id));
  if (self !== undefined) return { ...membership, self };
  return stored.version < membership.version ? { ...stored, version: membership.version } : undefined;
}

/**
 * Compares sets of two deployments that share a server. An operator is right, and else the larger set: a bootstrap
 * needs all of its servers to be empty, so the smaller one was begun by an old list with servers that had forgotten
 * the other.
 */
export function precedence(one: Membership, other: Membership): number {
  return forcedAt(one) - forcedAt(other) || one.ids.length - other.ids.length;
}

/** True if an operator began the deployment of `one`, and did so after the other deployment was begun. */
export function isForcedAfter(one: Membership, other: Membership): boolean {
  return one.deploymentId !== other.deploymentId && forcedAt(one) > forcedAt(other);
}

function forcedAt({ version }: Membership): number {
  return version < FIRST_FORCED_VERSION ? 0 : version;
}

/** True if a program may take server `id` back into its set, although it stores that of another deployment. */
export function mayReclaim(membership: Membership, id: string, stored: Membership | undefined): boolean {
  if (stored === undefined || stored.deploymentId === membership.deploymentId || !isBootstrapped(membership))
    return false;
  return membership.ids.includes(id) && precedence(membership, stored) > 0;
}

/** The set that a server stores after a program has told it one. `isReclaimed`: others may hold locks there. */
export function afterInstall(
  stored: string | undefined,
  incoming: string,
): { readonly membership: string | undefined; readonly isReclaimed: boolean } {
  const [before, after] = [parseMembership(stored), parseMembership(incoming)];
  if (before === undefined || after === undefined)
    return { membership: before ? stored : incoming, isReclaimed: false };
  const isReclaimed = mayReclaim(after, after.self, before);
  return { membership: isReclaimed || isNewer(after, before) ? incoming : stored, isReclaimed };
}

/** False for the set of a bootstrap until all of its servers have it. */
export function isBootstrapped({ version }: Membership): boolean {
  return version !== BOOTSTRAPPING;
}

/** The number of votes that decide. */
export function quorumOf({ version, ids, quorum }: Membership): number {
  return version === BOOTSTRAPPING ? ids.length : quorum;
}

/** True if the vote of a server counts by this set. */
export function isVoter(membership: Membership, stored: StoredMembership | undefined): boolean {
  return stored !== undefined && isSameMembership(membership, stored) && stored.ids.includes(stored.self);
}

/** The set of a bootstrap is complete once all of its servers store it. */
export function completed(membership: Membership, copies: readonly StoredMembership[]): Membership {
  const areAll = copies.filter((each) => isVoter(membership, each)).length === membership.ids.length;
  return membership.version === BOOTSTRAPPING && areAll
    ? { ...membership, version: BOOTSTRAPPED }
    : membership;
}

/** The reasons of a program to tell an empty server a set. */
export interface Witness {
  /** The program holds a lease under this set. */
  readonly holdsLease: boolean;
  /** The servers that have confirmed this set since the program found the other one empty. */
  readonly confirmedBy: readonly string[];
  /** The quarantine of the empty server has passed. */
  readonly hasWaited: boolean;
}

/**
 * True if a program may tell the set to the empty server `id`. A server outside of the set is told by the command
 * only, since it could bring an old set back. Every server of a set has noted the next one before anybody uses that,
 * so what one tells is not out of date by more than a step.
 */
export function mayInstall(
  membership: Membership,
  id: string,
  { holdsLease, confirmedBy, hasWaited }: Witness,
): boolean {
  if (!membership.ids.includes(id)) return false;
  // What a bootstrap has left bound nobody while this server was in another set. What that one locked ends meanwhile.
  if (!isBootstrapped(membership) && !hasWaited) return false;
  return holdsLease || confirmedBy.some((other) => other !== id && membership.ids.includes(other));
}

/**
 * The number of other servers of which one surely knows each lease that server `id` has forgotten. The lease may have
 * been won under the set before. Infinity if there is no such number, as for two servers, one of which may have been
 * alone.
 */
export function witnessesNeeded(membership: Membership, id: string): number {
  const others = membership.ids.length - 1;
  if (others < 2 || !membership.ids.includes(id)) return Infinity;
  const before = membership.previous.at(-1);
  const won = before?.ids.includes(id) === true ? [membership, before] : [membership];
  const needed = won.map(({ ids, quorum }) => {
    const left = ids.filter((each) => !membership.ids.includes(each)).length;
    const knowing = quorum - 1 - left;
    return knowing < 1 ? Infinity : others - knowing + 1;
  });
  return Math.max(...needed);
}
