/**
 * One bug for each rule about stamps, and about holds after a data loss. Each names the incident of
 * `restart-world.ts` that finds it, and what goes wrong there.
 */
import type { Incident } from "../simulation/restart-world.js";
import type { Edit } from "./edit.js";

interface StampBug {
  /** The rule that the bug removes. */
  readonly without: string;
  readonly edits: readonly Edit[];
  readonly incident: Incident;
  /** Part of the failure's message. */
  readonly harm: string;
}

const STAMP = "src/core/protocol/stamp";
const METADATA = "src/core/protocol/metadata";
const SESSION_METADATA = "src/core/session/session-metadata";
const HOLD = "src/core/protocol/min-hold";
const TALLY = "src/core/protocol/tally";
const LIST_CHANGE = "src/core/protocol/list-change";
const LIST = "src/core/options/list";
const SERVERS = "src/core/locker/servers/servers";
const SURVEY = "src/core/locker/servers/survey";
const EXTEND = "src/core/locker/vote/extend";
const CHANGE_PLAN = "src/core/admin/change-plan";
const CHANGE_SERVERS = "src/core/admin/change-servers";

const TWO_HOLDERS = "the lock has two holders";
const RAN_TWICE = "the job ran twice within its hold";
const TOO_SLOW = "locking paused for too long";
const REFUSED = "DeploymentMismatchError";

const edit = (file: string, find: string, put: string): Edit => ({ file, find, put });

export const STAMP_BUGS: readonly StampBug[] = [
  {
    without: "a server only votes for clients with its stamp",
    edits: [edit(METADATA, "stamp.isRetired || !isSameList(stamp, list) ||", "")],
    incident: "clients have a subset, a superset, other servers or another maxValidityMs",
    harm: TWO_HOLDERS,
  },
  {
    without: "a new stamp starts a quarantine",
    edits: [edit(STAMP, "naming !== undefined", "true")],
    incident: "a majority loses its data under a frozen or partitioned holder",
    harm: TWO_HOLDERS,
  },
  {
    without: "init skips no quarantine on a list that is in use",
    edits: [edit(STAMP, "naming !== undefined", "naming !== undefined || isInit")],
    incident: "a hook runs init after a majority has restarted",
    harm: TWO_HOLDERS,
  },
  {
    without: "a client that sees another stamp stops locking",
    edits: [edit(SERVERS, "if (otherStamp !== undefined) return", "if (false) return")],
    incident: "a wrong list takes a restarted server, until an operator repairs it",
    harm: "instead of DEPLOYMENT_MISMATCH",
  },
  {
    without: "a client that sees another stamp stops extending",
    edits: [
      edit(EXTEND, "if (servers.seesOtherStamp)", "if (false)"),
      edit(EXTEND, "servers.seesOtherStamp ?", "false ?"),
    ],
    incident: "a change retires only one server, under a holder",
    harm: "a stopped client has extended its lease",
  },
  {
    without: "a client that sees another list's stamp ends its leases",
    edits: [edit(SERVERS, "this.#onRivalStamp?.();", ";")],
    incident: "a wrong list takes a restarted server and its lock, and the right list learns of it late",
    harm: TWO_HOLDERS,
  },
  {
    without: "a client that sees another stamp stops stamping",
    edits: [
      edit(STAMP, 'seen.some(({ kind }) => kind === "other")', "false"),
      edit(SURVEY, "if (client.problem() !== undefined) return;", ""),
      edit(SURVEY, "|| round.answers.some(isOtherStamp)", ""),
      edit(SERVERS, "this.remembered = undefined;", ""),
    ],
    incident: "a server restarts under a client that a change has left behind",
    harm: REFUSED,
  },
  {
    without: "a stamp is only written to the incarnation that was read",
    edits: [edit(METADATA, "current.incarnation !== incarnation", "false")],
    incident: "a first stamp is delayed until its server has lost a lock",
    harm: TWO_HOLDERS,
  },
  {
    without: "a client remembers its stamp",
    edits: [edit(STAMP, ".concat(remembered ?? [])", "")],
    incident: "two servers restart under a running client, while the third stays down",
    harm: "NoQuorumError",
  },
  {
    without: "the first stamp needs all servers to be blank",
    edits: [edit(STAMP, "blank.length < seen.length", "blank.length < list.quorum")],
    incident: "a wrong list starts while the one server that would refuse it is silent",
    harm: TWO_HOLDERS,
  },
  {
    without: "the first stamp needs two reads",
    edits: [edit(STAMP, "!blank.every(isUnchanged)", "false")],
    incident: "a slow first client reads one server before a lock is lost, and the others afterwards",
    harm: TWO_HOLDERS,
  },
  {
    without: "the durable servers are stamped first",
    edits: [edit(STAMP, "(durable.length > 0 ? durable : blank)", "blank")],
    incident: "the durable server misses its stamp, and the others restart",
    harm: TWO_HOLDERS,
  },
  {
    without: "founders skip the quarantine",
    edits: [edit(STAMP, "stampOf(list, founders)", "stampOf(list)")],
    incident: "the first client dies after it has stamped the durable server",
    harm: TOO_SLOW,
  },
  {
    without: "only founders skip the quarantine",
    edits: [edit(STAMP, "founders.includes(incarnation)", "founders.length > 0")],
    incident: "a majority loses its data under a frozen or partitioned holder",
    harm: TWO_HOLDERS,
  },
  {
    without: "servers that have all just restarted are no founders",
    edits: [edit(STAMP, "isInit || durable.length > 0", "true")],
    incident: "all servers restart under a frozen or partitioned holder",
    harm: TWO_HOLDERS,
  },
  {
    without: "a change retires the servers first",
    edits: [
      edit(CHANGE_SERVERS, "reached.map(retire)", "reached.map((each) => each.identity?.incarnation)"),
      edit(CHANGE_SERVERS, "server.isRemoved ? [forward(", "false ? [forward("),
      edit(CHANGE_SERVERS, "await saveAll(context, change, options, { areAllRetired: true });", ""),
    ],
    incident: "a change reaches only one server before it fails",
    harm: TWO_HOLDERS,
  },
  {
    without: "a change retires so many servers that the rest is no quorum",
    edits: [edit(LIST_CHANGE, "old.servers.length - reached.length < old.quorum", "reached.length > 0")],
    incident: "a change leaves out a quorum of the old list",
    harm: TWO_HOLDERS,
  },
  {
    without: "only the stored voters count for a takeover",
    edits: [edit(LIST_CHANGE, "&& !isStoredVoters(old)", "")],
    incident: "a takeover only reaches a server that was removed from the stored voters",
    harm: TWO_HOLDERS,
  },
  {
    without: "a takeover also ends the quorum of the previous voters",
    edits: [
      edit("src/core/protocol/stored-voters", "Math.min(Number(quorum), previousQuorum)", "Number(quorum)"),
    ],
    incident: "a takeover meets an interrupted change of the stored voters",
    harm: TWO_HOLDERS,
  },
  {
    without: "a change stamps a server that has become blank",
    edits: [edit(CHANGE_SERVERS, "found.stamp === undefined || votesFor(next, found)", "false")],
    incident: "a change retires and stamps a server that keeps losing its record",
    harm: "run it again",
  },
  {
    without: "a change stops if an old stamp has come back",
    edits: [edit(CHANGE_SERVERS, "found.stamp === undefined || votesFor(next, found)", "true")],
    incident: "a backup brings the old stamp back while a change waits for the old leases",
    harm: TWO_HOLDERS,
  },
  {
    without: "a stamp at another address only counts if its server is removed or renamed",
    edits: [edit(LIST_CHANGE, "(isRemoved || isRenamed) &&", "")],
    incident: "a change moves to copies that nothing gives away",
    harm: TWO_HOLDERS,
  },
  {
    without: "a server that may be a copy can't be renamed",
    edits: [edit(LIST_CHANGE, "&& !mayBeCopy", "")],
    incident: "a change renames servers that were loaded from backups of the old ones",
    harm: TWO_HOLDERS,
  },
  {
    without: "a refused change leaves a copy recognizable",
    edits: [
      edit(CHANGE_PLAN, "&& each.mayBeCopy !== true", ""),
      edit(
        CHANGE_SERVERS,
        "planOf(context, found,",
        "planOf(context, await preparedForWrites(context, found, options),",
      ),
    ],
    incident: "a move to a copy is refused for long locks, and then tried as a rename",
    harm: TWO_HOLDERS,
  },
  {
    without: "a removed server names the list that has replaced it",
    edits: [edit(LIST_CHANGE, "return { ...next, id,", "return { ...(server.stamp ?? next),")],
    incident: "a change moves back to the removed servers, and forgets those that replaced them",
    harm: TWO_HOLDERS,
  },
  {
    without: "a removed server doesn't count for the list that has replaced it",
    edits: [edit(LIST_CHANGE, "if (isForwarding(old)) return false;", "")],
    incident: "a change moves back to the removed servers, and forgets those that replaced them",
    harm: TWO_HOLDERS,
  },
  {
    without: "a copy of the only server needs a new stamp",
    edits: [edit(LIST_CHANGE, "isOwn: hasNewList &&", "isOwn:")],
    incident: "a move to a copy of the only server is interrupted once the original is retired",
    harm: TWO_HOLDERS,
  },
  {
    without: "one lone server doesn't count for another",
    edits: [edit(LIST_CHANGE, "old.servers.length > 1 || hasSameServers(stamp, old)", "true")],
    incident: "a move to a copy of the only server removes another lone server instead",
    harm: TWO_HOLDERS,
  },
  {
    without: "a renamed server still counts once it has its new stamp",
    edits: [edit(LIST_CHANGE, "isRenamed && hasNewList && old.isRetired", "false")],
    incident: "a rename is interrupted when all servers but one have their new stamp",
    harm: "would keep a quorum",
  },
  {
    without: "a change reaches every new server",
    edits: [edit(LIST_CHANGE, "!isRemoved && !hasReplied", "false")],
    incident: "a change misses a server that both lists have",
    harm: REFUSED,
  },
  {
    without: "a change outwaits the old leases",
    edits: [
      edit(CHANGE_SERVERS, "quarantineFor(context, longestValidityMs(servers, next)) - newQuarantineMs", "0"),
    ],
    incident: "a change shortens maxValidityMs under a frozen or partitioned holder",
    harm: TWO_HOLDERS,
  },
  {
    without: "a change saves the retired stamps",
    edits: [edit(CHANGE_SERVERS, "await saveAll(context, change, options, { areAllRetired: true });", "")],
    incident:
      "the old servers restart from their snapshots, after a change was killed at its first new stamp",
    harm: TWO_HOLDERS,
  },
  {
    without: "a change saves the new stamps",
    edits: [edit(CHANGE_SERVERS, "await saveAll(context, change, options); return", "return")],
    incident: "all servers restart from their snapshots after a change",
    harm: REFUSED,
  },
  {
    without: "a change needs a stamp that names the old list",
    edits: [edit(LIST_CHANGE, "if (isOldListUnknown(servers, lists))", "if (false)")],
    incident: "a change reaches none of the old servers",
    harm: TWO_HOLDERS,
  },
  {
    without: "a server that is listed twice is detected",
    edits: [edit(SERVERS, ".slice(0, index).find(isSame)", ".slice(0, 0).find(isSame)")],
    incident: "a server is listed twice under a pinned id",
    harm: TWO_HOLDERS,
  },
  {
    without: "the stamp of a lone server leaves out its address",
    edits: [edit(LIST, "backends.length === 1", "false")],
    incident: "a host reaches the only server through a tunnel",
    harm: REFUSED,
  },
  {
    without: "servers that have been intact for a quarantine are founders",
    edits: [edit(STAMP, "all.every(({ isIntact }) => isIntact)", "false")],
    incident: "replicas start at once on volatile servers that have been running",
    harm: TOO_SLOW,
  },
  {
    without: "founders must be intact for a whole quarantine",
    edits: [edit(SURVEY, "intactMs >= deployment.quarantineMs", "intactMs >= deployment.quarantineMs / 20")],
    incident: "all servers restart under a frozen or partitioned holder",
    harm: TWO_HOLDERS,
  },
  {
    without: "founders must all be intact",
    edits: [edit(STAMP, "all.every(({ isIntact })", "all.some(({ isIntact })")],
    incident: "the stamped servers restart, while the third has been blank all along",
    harm: TWO_HOLDERS,
  },
  {
    without: "a server that can't tell isn't intact",
    edits: [edit(SURVEY, "intactMs = 0", "intactMs = Infinity")],
    incident: "all servers are flushed under a frozen or partitioned holder",
    harm: TWO_HOLDERS,
  },
  {
    without: "listId replaces the hash of the addresses",
    edits: [edit(LIST, "listId ?? defaultIdOf", "defaultIdOf")],
    incident: "a host with other names for the servers pins the id",
    harm: REFUSED,
  },
  {
    without: "a change demands a new listId",
    edits: [edit(LIST_CHANGE, "if (sameId !== undefined)", "if (false)")],
    incident: "a change swaps a silent server, and keeps the pinned id",
    harm: TWO_HOLDERS,
  },
  {
    without: "a grant only counts for a hold if its server has lost nothing for that long",
    edits: [edit(HOLD, "elapsedMs(intactSince, triedAt ?? sentAt) >= lengthMs", "true")],
    incident: "three replicas keep trying a job while the servers restart one by one",
    harm: RAN_TWICE,
  },
  {
    without: "the last server that has a hold makes a call skip",
    edits: [
      edit(
        TALLY,
        'state !== "unanswered" && state !== "quarantined"',
        'state !== "unanswered" && state !== "young"',
      ),
    ],
    incident: "three replicas keep trying a job while the servers restart one by one",
    harm: "instead of skipped",
  },
  {
    without: "only init or a durable server exempts new servers",
    edits: [edit(STAMP, "!founders.includes(UNVOUCHED)", "true")],
    incident: "all servers restart during a hold, and pass for new by the next try",
    harm: RAN_TWICE,
  },
  {
    without: "a stored age names its incarnation",
    edits: [
      edit(`${METADATA}-format`, "name === incarnation.slice(-INTACT_NAME_LENGTH)", "name !== undefined"),
    ],
    incident: "all servers restart from snapshots that predate a hold",
    harm: RAN_TWICE,
  },
  {
    without: "a server's uptime doesn't date an operator's stamp",
    edits: [
      edit(
        METADATA,
        "lastLossMs(expected, fresh) : fresh.wallMs",
        "lastLossMs(expected, fresh) : lastLossMs(expected, fresh)",
      ),
    ],
    incident: "a change brings in servers that have been running, but lack a hold",
    harm: RAN_TWICE,
  },
  {
    without: "a server's uptime dates its restart",
    edits: [edit(METADATA, "Math.max(0, wallMs - intactMs)", "wallMs")],
    incident: "servers restart between two runs of a daily job",
    harm: "QUARANTINED instead of ran",
  },
  {
    without: "init --assume-new keeps the quarantine",
    edits: [
      edit(
        METADATA,
        "{ ...current, intactSinceMs: 0 }",
        "{ ...current, intactSinceMs: 0, quarantinedUntil: 0 }",
      ),
    ],
    incident: "an operator assumes that servers are new, after a majority has lost a lease",
    harm: TWO_HOLDERS,
  },
  {
    without: "init --assume-new needs a reply from every server",
    edits: [edit("src/core/admin/bootstrap", "assumeNew && isAnySilent", "false")],
    incident: "an operator assumes that servers are new, while the only one with a hold is silent",
    harm: RAN_TWICE,
  },
  {
    without: "init --assume-new only changes the incarnation that it has read",
    edits: [
      edit(
        SESSION_METADATA,
        "metadataAssumedIntact(metadata, incarnation)",
        "metadataAssumedIntact(metadata, metadata.incarnation)",
      ),
    ],
    incident: "an operator's assumption is delayed until its server has lost a hold",
    harm: RAN_TWICE,
  },
  {
    without: "a running client notices init --assume-new",
    edits: [edit(SESSION_METADATA, "isSame && this.#intactSinceMs === intactSinceMs", "isSame")],
    incident: "an operator makes up for a missed init, under a running client",
    harm: "a job got QUARANTINED instead of ran",
  },
];
