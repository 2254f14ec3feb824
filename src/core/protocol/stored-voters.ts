/**
 * Reads the metadata record of the versions that stored no membership, so that `change-servers` can take
 * their servers over. Nothing writes this format any more.
 *
 * Those versions stored the voters of a deployment by id, and on each server its own id. We present that as a
 * membership that no client has: its id is the server's, and its servers are the voters' ids.
 */
import { majority } from "./quorum.js";
import { NO_MEMBERSHIP, type Membership, type StoredMembership } from "./membership.js";

/** `ql1 INCARNATION MAX_VALIDITY UNTIL VOTERS PENDING_VOTERS BALLOT SINCE`, and optional fields. */
const TEXT = /^ql1 (\S+) (\d+) (\d+) (\S+) (\S+) \d+ \d+(?: \S+)*$/;
/** `DEPLOYMENT/VERSION.CHANGE/SELF/ID.ID/QUORUM`, any number of `/was:ID.ID`, and optional addresses. */
const VOTERS = /^(\w+)\/\d+\.\w+\/([\w~]+)\/([\w~.]+)\/(\d+)(?:\/was:([\w~.]+))*(?:\/[\w~.=]+)?$/;
/** A server that was never a voter, or has been quarantined by hand. */
const NO_VOTERS = /^[-?]$/;
/** A `listId` can't contain a colon. */
const ID_PREFIX = "voter:";

/** The part of a `Metadata` that such a record has. */
interface EarlierRecord {
  readonly incarnation: string;
  readonly quarantinedUntil: number;
  readonly quarantineMs: number;
  readonly membership: StoredMembership;
}

interface Voters {
  readonly self: string;
  readonly ids: readonly string[];
  readonly quorum: number;
}

/** Returns undefined if the text isn't a record in that format. */
export function parseStoredVoters(text: string): EarlierRecord | undefined {
  const [, incarnation, maxValidityMs, quarantinedUntil, ...fields] = TEXT.exec(text) ?? [];
  if (incarnation === undefined || !fields.every((each) => VOTERS.test(each) || NO_VOTERS.test(each)))
    return undefined;

  const membership = membershipFor(fields.flatMap(votersIn), Number(maxValidityMs));
  return { incarnation, quarantinedUntil: Number(quarantinedUntil), quarantineMs: 0, membership };
}

/** True if the membership comes from such a record. It still does once `change-servers` has retired it. */
export function isStoredVoters({ id }: Membership): boolean {
  return id.startsWith(ID_PREFIX);
}

/**
 * A change of voters may have been interrupted, so that other servers have the previous voters or the pending
 * ones. Suppose this server has the joint ABCDE with a quorum of four, while A, B and C still have ABC.
 * Retiring D and E would end the former, and not the latter. So the smallest of the quorums counts.
 */
function membershipFor(all: readonly Voters[], maxValidityMs: number): StoredMembership {
  return {
    id: all[0]?.self ?? ID_PREFIX,
    servers: [...new Set(all.flatMap(({ ids }) => ids))],
    durable: 0,
    quorum: all.length === 0 ? NO_MEMBERSHIP : Math.min(...all.map(({ quorum }) => quorum)),
    maxValidityMs,
    initialMembers: [],
    isRetired: false,
  };
}

function votersIn(field: string): readonly Voters[] {
  const [, deployment, self, ids, quorum, previousIds] = VOTERS.exec(field) ?? [];
  if (self === undefined || ids === undefined) return [];

  const fullId = (id: string): string => `${ID_PREFIX}${deployment}:${id}`;
  const previousQuorum = previousIds === undefined ? Infinity : majority(previousIds.split(".").length);
  return [
    { self: fullId(self), ids: ids.split(".").map(fullId), quorum: Math.min(Number(quorum), previousQuorum) },
  ];
}
