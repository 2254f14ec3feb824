/** Bugs in the rules about restarts, failovers, the membership and changes of servers. */
import type { Incident } from "../../simulation/restart-world.js";
import { byProperty, bySimulation, byTest, edit, type Bug, type Catcher } from "../bug.js";

const MEMBERSHIP = "src/core/protocol/membership";
const METADATA = "src/core/protocol/metadata";
const SERVERS = "src/core/locker/servers/servers";
const EXTEND = "src/core/locker/vote/extend";
const SURVEY = "src/core/locker/servers/survey";
const CHANGE_SERVERS = "src/core/admin/change-servers";
const MEMBERSHIP_CHANGE = "src/core/protocol/membership-change";
const MEMBERSHIP_OPTIONS = "src/core/options/membership";
const SESSION_METADATA = "src/core/session/session-metadata";

const TWO_HOLDERS = "the lock has two holders";
const RAN_TWICE = "the job ran twice within its hold";
const REFUSED = "DeploymentMismatchError";

const BY_MAINTENANCE = byTest("test/simulation/maintenance.slow.test.ts", "routine maintenance");

/** `harm` is part of the message that says what goes wrong in the incident. */
function byIncident(incident: Incident, harm: string): Catcher {
  return byTest("test/simulation/restarts.slow.test.ts", incident, { saying: harm });
}

export const MEMBERSHIP_BUGS: readonly Bug[] = [
  {
    name: "servers that have just restarted count as new",
    edits: [edit(MEMBERSHIP, "isInit || durable.length > 0", "true")],
    caughtBy: bySimulation("empty-restarts", ["exclusion"]),
  },
  {
    name: "no quarantine",
    edits: [edit(METADATA, "nowMs + quarantineMs : 0", "0 : 0")],
    caughtBy: bySimulation("data-loss-under-leases", ["exclusion"], { worlds: 100 }),
  },
  {
    name: "a restarted server votes before a lock has been copied",
    edits: [edit(METADATA, "nowMs + quarantineMs : 0", "nowMs + 20 : 0")],
    caughtBy: bySimulation("failure-before-copy", ["exclusion"], { worlds: 200 }),
  },
  {
    name: "a switchover ends a quarantine",
    edits: [edit(METADATA, "{ ...found, incarnation }", "{ ...found, quarantinedUntil: 0, incarnation }")],
    caughtBy: bySimulation("switchover", ["exclusion"], { worlds: 300 }),
  },
  {
    name: "half a quarantine",
    edits: [edit(METADATA, "nowMs + quarantineMs : 0", "nowMs + quarantineMs / 2 : 0")],
    caughtBy: bySimulation("data-loss-under-leases", ["exclusion"], { isAlone: true }),
  },
  {
    name: "a quarantine that never ends",
    edits: [
      edit(
        METADATA,
        "Math.max(0, metadata.quarantinedUntil - nowMs)",
        "metadata.quarantinedUntil === 0 ? 0 : Math.max(1, metadata.quarantinedUntil - nowMs)",
      ),
    ],
    caughtBy: bySimulation("ordinary-faults", ["liveness"], { worlds: 50, isAlone: true }),
  },
  {
    name: "a membership is written to any incarnation",
    edits: [edit(METADATA, "current.incarnation !== incarnation", "false")],
    caughtBy: bySimulation("setup-behind-proxies", ["exclusion"], { worlds: 5_000 }),
  },
  {
    name: "a backend with another membership votes",
    edits: [edit(METADATA, "stored.isRetired || !isSameMembership(stored, membership) ||", "")],
    caughtBy: bySimulation("changing-servers", ["exclusion"]),
  },
  {
    name: "without the rule that a server only votes for clients with its membership",
    edits: [edit(METADATA, "stored.isRetired || !isSameMembership(stored, membership) ||", "")],
    caughtBy: byIncident(
      "clients have a subset, a superset, other servers or another maxValidityMs",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a new membership starts a quarantine",
    edits: [edit(MEMBERSHIP, "naming !== undefined", "true")],
    caughtBy: byIncident("a majority loses its data under a frozen or partitioned holder", TWO_HOLDERS),
  },
  {
    name: "without the rule that init skips no quarantine on a membership that is in use",
    edits: [edit(MEMBERSHIP, "naming !== undefined", "naming !== undefined || isInit")],
    caughtBy: byIncident("a hook runs init after a majority has restarted", TWO_HOLDERS),
  },
  {
    name: "without the rule that a client that sees another membership stops locking",
    edits: [edit(SERVERS, "if (otherMembership !== undefined) return", "if (false) return")],
    caughtBy: byIncident(
      "a wrong membership takes a restarted server, until an operator repairs it",
      "instead of DEPLOYMENT_MISMATCH",
    ),
  },
  {
    name: "without the rule that a client that sees another membership stops extending",
    edits: [
      edit(EXTEND, "if (servers.seesOtherMembership)", "if (false)"),
      edit(EXTEND, "servers.seesOtherMembership ?", "false ?"),
    ],
    caughtBy: byIncident(
      "a change retires only one server, under a holder",
      "a stopped client has extended its lease",
    ),
  },
  {
    name: "without the rule that a client that sees another membership ends its leases",
    edits: [edit(SERVERS, "this.#onRivalMembership?.();", ";")],
    caughtBy: byIncident(
      "a wrong membership takes a restarted server and its lock, and the right clients learn of it late",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a client that sees another membership stops setting up servers",
    edits: [
      edit(MEMBERSHIP, 'seen.some(({ kind }) => kind === "other")', "false"),
      edit(SURVEY, "if (client.problem() !== undefined) return;", ""),
      edit(SURVEY, "|| round.answers.some(isOtherMembership)", ""),
      edit(SERVERS, "this.remembered = undefined;", ""),
    ],
    caughtBy: byIncident("a server restarts under a client that a change has left behind", REFUSED),
  },
  {
    name: "without the rule that a membership is only written to the incarnation that was read",
    edits: [edit(METADATA, "current.incarnation !== incarnation", "false")],
    caughtBy: byIncident("a first membership is delayed until its server has lost a lock", TWO_HOLDERS),
  },
  {
    name: "without the rule that a client remembers its membership",
    edits: [edit(MEMBERSHIP, ".concat(remembered ?? [])", "")],
    caughtBy: byIncident(
      "two servers restart under a running client, while the third stays down",
      "NoQuorumError",
    ),
  },
  {
    name: "without the rule that the first membership needs all servers to be blank",
    edits: [edit(MEMBERSHIP, "blank.length < seen.length", "blank.length < membership.quorum")],
    caughtBy: byIncident(
      "a wrong membership starts while the one server that would refuse it is silent",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that the first membership needs two reads",
    edits: [edit(MEMBERSHIP, "!blank.every(isUnchanged)", "false")],
    caughtBy: byIncident(
      "a slow first client reads one server before a lock is lost, and the others afterwards",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that the durable servers are set up first",
    edits: [edit(MEMBERSHIP, "(durable.length > 0 ? durable : blank)", "blank")],
    caughtBy: byIncident("the durable server misses its membership, and the others restart", TWO_HOLDERS),
  },
  {
    name: "without the rule that initial members skip the quarantine",
    edits: [edit(MEMBERSHIP, "toStored(membership, initialMembers)", "toStored(membership)")],
    caughtBy: byIncident(
      "the first client dies after it has set up the durable server",
      "locking paused for too long",
    ),
  },
  {
    name: "without the rule that only initial members skip the quarantine",
    edits: [edit(MEMBERSHIP, "initialMembers.includes(incarnation)", "initialMembers.length > 0")],
    caughtBy: byIncident("a majority loses its data under a frozen or partitioned holder", TWO_HOLDERS),
  },
  {
    name: "without the rule that servers that have all just restarted aren't initial members",
    edits: [edit(MEMBERSHIP, "isInit || durable.length > 0", "true")],
    caughtBy: byIncident("all servers restart under a frozen or partitioned holder", TWO_HOLDERS),
  },
  {
    name: "without the rule that a change retires the servers first",
    edits: [
      edit(CHANGE_SERVERS, "reached.map(retire)", "reached.map((each) => each.identity?.incarnation)"),
      edit(CHANGE_SERVERS, "server.isRemoved ? [forward(", "false ? [forward("),
      edit(CHANGE_SERVERS, "await saveAll(context, change, options, { areAllRetired: true });", ""),
    ],
    caughtBy: byIncident("a change reaches only one server before it fails", TWO_HOLDERS),
  },
  {
    name: "without the rule that a change retires so many servers that the rest is no quorum",
    edits: [
      edit(MEMBERSHIP_CHANGE, "old.servers.length - reached.length < old.quorum", "reached.length > 0"),
    ],
    caughtBy: byIncident("a change leaves out a quorum of the old membership", TWO_HOLDERS),
  },
  {
    name: "without the rule that only the stored voters count for a takeover",
    edits: [edit(MEMBERSHIP_CHANGE, "&& !isStoredVoters(old)", "")],
    caughtBy: byIncident(
      "a takeover only reaches a server that was removed from the stored voters",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a takeover also ends the quorum of the previous voters",
    edits: [
      edit("src/core/protocol/stored-voters", "Math.min(Number(quorum), previousQuorum)", "Number(quorum)"),
    ],
    caughtBy: byIncident("a takeover meets an interrupted change of the stored voters", TWO_HOLDERS),
  },
  {
    name: "without the rule that a change sets up a server that has become blank",
    edits: [edit(CHANGE_SERVERS, "found.membership === undefined || votesFor(next, found)", "false")],
    caughtBy: byIncident(
      "a change retires and sets up a server that keeps losing its record",
      "run it again",
    ),
  },
  {
    name: "without the rule that a change stops if an old membership has come back",
    edits: [edit(CHANGE_SERVERS, "found.membership === undefined || votesFor(next, found)", "true")],
    caughtBy: byIncident(
      "a backup brings the old membership back while a change waits for the old leases",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a membership at another address only counts if its server is removed or renamed",
    edits: [edit(MEMBERSHIP_CHANGE, "(isRemoved || isRenamed) &&", "")],
    caughtBy: byIncident("a change moves to copies that nothing gives away", TWO_HOLDERS),
  },
  {
    name: "without the rule that a server that may be a copy can't be renamed",
    edits: [edit(MEMBERSHIP_CHANGE, "&& !mayBeCopy", "")],
    caughtBy: byIncident(
      "a change renames servers that were loaded from backups of the old ones",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a refused change leaves a copy recognizable",
    edits: [
      edit("src/core/admin/change-plan", "&& each.mayBeCopy !== true", ""),
      edit(
        CHANGE_SERVERS,
        "planOf(context, found,",
        "planOf(context, await preparedForWrites(context, found, options),",
      ),
    ],
    caughtBy: byIncident(
      "a move to a copy is refused for long locks, and then tried as a rename",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a removed server names the servers that have replaced it",
    edits: [edit(MEMBERSHIP_CHANGE, "return { ...next, id,", "return { ...(server.membership ?? next),")],
    caughtBy: byIncident(
      "a change moves back to the removed servers, and forgets those that replaced them",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a removed server doesn't count for the membership that has replaced it",
    edits: [edit(MEMBERSHIP_CHANGE, "if (isForwarding(old)) return false;", "")],
    caughtBy: byIncident(
      "a change moves back to the removed servers, and forgets those that replaced them",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a copy of the only server is set up again",
    edits: [edit(MEMBERSHIP_CHANGE, "isOwn: hasNewMembership &&", "isOwn:")],
    caughtBy: byIncident(
      "a move to a copy of the only server is interrupted once the original is retired",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that one lone server doesn't count for another",
    edits: [edit(MEMBERSHIP_CHANGE, "old.servers.length > 1 || hasSameServers(membership, old)", "true")],
    caughtBy: byIncident(
      "a move to a copy of the only server removes another lone server instead",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a renamed server still counts once it has its new membership",
    edits: [edit(MEMBERSHIP_CHANGE, "isRenamed && hasNewMembership && old.isRetired", "false")],
    caughtBy: byIncident(
      "a rename is interrupted when all servers but one have their new membership",
      "too few of them were reached",
    ),
  },
  {
    name: "without the rule that a change reaches every new server",
    edits: [edit(MEMBERSHIP_CHANGE, "!isRemoved && !hasReplied", "false")],
    caughtBy: byIncident("a change misses a server that both memberships have", REFUSED),
  },
  {
    name: "without the rule that a change outwaits the old leases",
    edits: [
      edit(CHANGE_SERVERS, "quarantineFor(context, longestValidityMs(servers, next)) - newQuarantineMs", "0"),
    ],
    caughtBy: byIncident("a change shortens maxValidityMs under a frozen or partitioned holder", TWO_HOLDERS),
  },
  {
    name: "without the rule that a change saves the retired memberships",
    edits: [edit(CHANGE_SERVERS, "await saveAll(context, change, options, { areAllRetired: true });", "")],
    caughtBy: byIncident(
      "the old servers restart from their snapshots, after a change was killed at its first new membership",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a change saves the new memberships",
    edits: [edit(CHANGE_SERVERS, "await saveAll(context, change, options); return", "return")],
    caughtBy: byIncident("all servers restart from their snapshots after a change", REFUSED),
  },
  {
    name: "without the rule that a change needs a server that stores the old membership",
    edits: [edit(MEMBERSHIP_CHANGE, "if (isOldMembershipUnknown(servers, memberships))", "if (false)")],
    caughtBy: byIncident("a change reaches none of the old servers", TWO_HOLDERS),
  },
  {
    name: "without the rule that a server that is listed twice is detected",
    edits: [edit(SERVERS, ".slice(0, index).find(isSame)", ".slice(0, 0).find(isSame)")],
    caughtBy: byIncident("a server is listed twice under a pinned id", TWO_HOLDERS),
  },
  {
    name: "without the rule that the membership of a lone server leaves out its address",
    edits: [edit(MEMBERSHIP_OPTIONS, "backends.length === 1", "false")],
    caughtBy: byIncident("a host reaches the only server through a tunnel", REFUSED),
  },
  {
    name: "without the rule that initial members must be intact for a whole quarantine",
    edits: [edit(SURVEY, "intactMs >= deployment.quarantineMs", "intactMs >= deployment.quarantineMs / 20")],
    caughtBy: byIncident("all servers restart under a frozen or partitioned holder", TWO_HOLDERS),
  },
  {
    name: "without the rule that initial members must all be intact",
    edits: [edit(MEMBERSHIP, "all.every(({ isIntact })", "all.some(({ isIntact })")],
    caughtBy: byIncident(
      "the servers that were set up restart, while the third has been blank all along",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that a server that can't tell isn't intact",
    edits: [edit(SURVEY, "intactMs = 0", "intactMs = Infinity")],
    caughtBy: byIncident("all servers are flushed under a frozen or partitioned holder", TWO_HOLDERS),
  },
  {
    name: "without the rule that listId replaces the hash of the addresses",
    edits: [edit(MEMBERSHIP_OPTIONS, "listId ?? defaultIdOf", "defaultIdOf")],
    caughtBy: byIncident("a host with other names for the servers pins the id", REFUSED),
  },
  {
    name: "without the rule that a change demands a new listId",
    edits: [edit(MEMBERSHIP_CHANGE, "if (sameId !== undefined)", "if (false)")],
    caughtBy: byIncident("a change swaps a silent server, and keeps the pinned id", TWO_HOLDERS),
  },
  {
    name: "without the rule that a grant only counts for a hold if its server has lost nothing for that long",
    edits: [
      edit("src/core/protocol/min-hold", "elapsedMs(intactSince, triedAt ?? sentAt) >= lengthMs", "true"),
    ],
    caughtBy: byIncident("three replicas keep trying a job while the servers restart one by one", RAN_TWICE),
  },
  {
    name: "without the rule that the last server that has a hold makes a call skip",
    edits: [
      edit(
        "src/core/protocol/tally",
        'state !== "unanswered" && state !== "quarantined"',
        'state !== "unanswered" && state !== "young"',
      ),
    ],
    caughtBy: byIncident(
      "three replicas keep trying a job while the servers restart one by one",
      "instead of skipped",
    ),
  },
  {
    name: "without the rule that only init or a durable server exempts new servers",
    edits: [edit(MEMBERSHIP, "!initialMembers.includes(UNVOUCHED)", "true")],
    caughtBy: byIncident("all servers restart during a hold, and pass for new by the next try", RAN_TWICE),
  },
  {
    name: "without the rule that a stored age names its incarnation",
    edits: [
      edit(
        "src/core/protocol/metadata-format",
        "name === incarnation.slice(-INTACT_NAME_LENGTH)",
        "name !== undefined",
      ),
    ],
    caughtBy: byIncident("all servers restart from snapshots that predate a hold", RAN_TWICE),
  },
  {
    name: "without the rule that a server's uptime doesn't date a membership that an operator has written",
    edits: [
      edit(
        METADATA,
        "lastLossMs(expected, fresh) : fresh.wallMs",
        "lastLossMs(expected, fresh) : lastLossMs(expected, fresh)",
      ),
    ],
    caughtBy: byIncident("a change brings in servers that have been running, but lack a hold", RAN_TWICE),
  },
  {
    name: "without the rule that a server's uptime dates its restart",
    edits: [edit(METADATA, "Math.max(0, wallMs - intactMs)", "wallMs")],
    caughtBy: byIncident("servers restart between two runs of a daily job", "QUARANTINED instead of ran"),
  },
  {
    name: "without the rule that init --assume-new keeps the quarantine",
    edits: [
      edit(
        METADATA,
        "{ ...current, intactSinceMs: 0 }",
        "{ ...current, intactSinceMs: 0, quarantinedUntil: 0 }",
      ),
    ],
    caughtBy: byIncident(
      "an operator assumes that servers are new, after a majority has lost a lease",
      TWO_HOLDERS,
    ),
  },
  {
    name: "without the rule that init --assume-new needs a reply from every server",
    edits: [edit("src/core/admin/bootstrap", "assumeNew && isAnySilent", "false")],
    caughtBy: byIncident(
      "an operator assumes that servers are new, while the only one with a hold is silent",
      RAN_TWICE,
    ),
  },
  {
    name: "without the rule that init --assume-new only changes the incarnation that it has read",
    edits: [
      edit(
        SESSION_METADATA,
        "metadataAssumedIntact(metadata, incarnation)",
        "metadataAssumedIntact(metadata, metadata.incarnation)",
      ),
    ],
    caughtBy: byIncident("an operator's assumption is delayed until its server has lost a hold", RAN_TWICE),
  },
  {
    name: "without the rule that a running client notices init --assume-new",
    edits: [edit(SESSION_METADATA, "isSame && this.#intactSinceMs === intactSinceMs", "isSame")],
    caughtBy: byIncident(
      "an operator makes up for a missed init, under a running client",
      "a job got QUARANTINED instead of ran",
    ),
  },
  {
    name: "the metadata record is written to any server",
    edits: [
      edit(
        "src/core/session/batches",
        "store.swapMetadata(text, seen, origin, requester)",
        "store.swapMetadata(text, seen)",
      ),
    ],
    caughtBy: BY_MAINTENANCE,
  },
  {
    name: "the default lease ignores restarts",
    edits: [edit("src/core/options/locker", "defaultTtlMs(backends, failoverMs)", "DEFAULTS.ttlMs")],
    caughtBy: BY_MAINTENANCE,
  },
  {
    name: "a lossless switchover starts a quarantine",
    edits: [edit(METADATA, "isIncarnationOf(predecessor, found.incarnation)", "false")],
    caughtBy: BY_MAINTENANCE,
  },
  {
    name: "a successor continues the record of any earlier server",
    edits: [edit(METADATA, "isIncarnationOf(predecessor, found.incarnation)", "true")],
    caughtBy: BY_MAINTENANCE,
  },
  {
    name: "a retry takes its own visible lock for a grant",
    edits: [edit("src/core/session/next-or-rewrite", "next ?? stored", "next")],
    caughtBy: BY_MAINTENANCE,
  },
  {
    name: "a server votes for any membership",
    edits: [edit(METADATA, "!isSameMembership(stored, membership)", "false")],
    caughtBy: byProperty("a wrong membership is refused", "test/simulation/properties/memberships.test.ts"),
  },
];
