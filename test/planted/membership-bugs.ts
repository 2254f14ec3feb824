/** Bugs in the membership rules. Random simulations rarely reach the histories that need these rules. */
import type { Edit } from "./edit.js";

interface Bug {
  /** The rule that the bug removes. */
  readonly without: string;
  readonly edits: readonly Edit[];
}

export interface BugWithHistory extends Bug {
  /** The name of the test that must fail. */
  readonly history: string;
}

const MEMBERSHIP_RULES = "src/core/protocol/membership";
const VIEW = "src/core/protocol/membership-view";
const SPLIT_BRAIN_CHECK = "src/core/locker/vote/split-brain-check";
const RECONFIGURATION = "src/core/protocol/reconfiguration";
const CHANGE_SERVERS = "src/core/admin/change-servers";
const OWN_QUARANTINE_LENGTH: Edit = {
  file: "src/core/protocol/metadata",
  find: "quarantineMs: quarantineMs === undefined ? undefined : Number(quarantineMs),",
  put: "",
};

const edit = (file: string, find: string, put: string): Edit => ({ file, find, put });

/** `nightly/membership-rules.test.ts` runs the history of each bug. */
export const MEMBERSHIP_BUGS: readonly BugWithHistory[] = [
  {
    without: "a spare's grant makes a vote split",
    edits: [
      edit(
        "src/core/protocol/tally",
        'hasGranted(state) || state === "known"',
        'state === "granted" || state === "known"',
      ),
    ],
    history: "a try needs only one retry to see that a holder which doesn't list the spare has the key",
  },
  {
    without: "a lock on a spare doesn't show that a split key is held",
    edits: [
      edit(
        "src/core/locker/wait/retry-window",
        "isEnough(membersOnly(tally.rule), votes,",
        "isEnough({ ...membersOnly(tally.rule), isSpare: [] }, votes,",
      ),
    ],
    history: "a try goes on while only a spare has the same lock",
  },
  {
    without: "all servers record a step as pending before any of them installs it",
    edits: [
      edit(
        CHANGE_SERVERS,
        "member.stored.membership, pending }",
        "member.stored.membership, pending: undefined }",
      ),
      edit(CHANGE_SERVERS, "wasMember ? pending : server.stored.pending", "undefined"),
      edit(CHANGE_SERVERS, 'if (prepared.some((reply) => reply?.result !== "written")) return;', ""),
    ],
    history: "is finished before the operator reverts it, because a client may have seen it",
  },
  {
    without: "the quorums of consecutive memberships intersect",
    edits: [
      edit(
        RECONFIGURATION,
        "if (minVotes + goal.quorum > union.length) return step(goal);",
        "if (union.length > 0) return step(goal);",
      ),
    ],
    history:
      "changes the membership under a lease, refuses the stale endpoint list, and then tolerates one dead server",
  },
  {
    without: "locks from before a step expire before the next step",
    edits: [
      edit(RECONFIGURATION, "Math.ceil(Math.max(quarantineMs - stableForMs, nextQuarantinedForMs))", "0"),
    ],
    history: "replaces the only server, and a lock from before has no second holder",
  },
  {
    without: "only the command writes to non-members",
    edits: [
      edit(MEMBERSHIP_RULES, "if (!membership.ids.includes(id)) return false;", ""),
      edit(
        VIEW,
        "if (stored === undefined) return membership.ids.includes(id);",
        "if (stored === undefined) return true;",
      ),
    ],
    history: "leaves new servers free for another deployment",
  },
  {
    without: "a client trusts no membership while a server may belong to another deployment",
    edits: [edit(VIEW, 'if (isForeign(membership, endpoint, endpoints)) return "foreign";', "")],
    history: "has one holder although the new servers were tried together before",
  },
  {
    without: "a step waits again after a restart",
    edits: [edit(CHANGE_SERVERS, "|| !haveSameItems(this.#stable.incarnations, incarnations)", "")],
    history: "waits a full quarantine again for a member that restarts before a step",
  },
  {
    without: "a listed non-member must have answered once",
    edits: [edit(VIEW, '? "presumed-member" : "silent"', '? "presumed-member" : "unused"')],
    history: "says which new server must answer once before the new client gets a lock",
  },
  {
    without: "a win waits for servers that have not replied recently",
    edits: [edit(SPLIT_BRAIN_CHECK, "if (awaited.length === 0) return false;", "return false;")],
    history: "an idle client gets no lock that a stale client holds on a restarted server, 5 ms away",
  },
  {
    without: "a win waits longer for a server that has reconnected",
    edits: [edit(SPLIT_BRAIN_CHECK, "membership.needsFirstReply(each, now)", "false")],
    history: "is awaited for longer if its connection is new",
  },
  {
    without: "a win waits longer for a server that is still being dialed",
    edits: [edit("src/core/locker/membership/tracker", "!isConnected || ", "")],
    history: "is awaited for longer if its connection is being opened",
  },
  {
    without: "a server that keeps failing gets only the short wait",
    edits: [
      edit("src/core/locker/membership/tracker", "Math.min(this.#confirmationMs, connectedForMs)", "0"),
    ],
    history: "doesn't delay every lock if it keeps failing, and its connection is closed",
  },
  {
    without: "an old fault doesn't shorten the wait",
    edits: [
      edit(
        "src/core/locker/membership/tracker",
        "Math.min(this.#confirmationMs, connectedForMs)",
        "connectedForMs",
      ),
    ],
    history: "is awaited for longer once its refusal is old enough for a stale client to have taken it",
  },
  {
    without: "a new process waits longer for a server that it has never heard from",
    edits: [
      edit("src/core/locker/membership/view", "reply === undefined ? Infinity", "reply === undefined ? 0"),
    ],
    history: "is awaited for longer by a process that has never heard from it",
  },
  {
    without: "a lock on a member that another deployment has taken is remembered",
    edits: [edit(SPLIT_BRAIN_CHECK, "isMember: view.isMember(index)", "isMember: false")],
    history: "a new client respects a stale client's lock that it has seen long before its quorum",
  },
  {
    without: "a lock is restored by the stored length of a quarantine",
    edits: [OWN_QUARANTINE_LENGTH],
    history: "doesn't restore its lock any sooner",
  },
  {
    without: "the bootstrap pause goes by the stored length of a quarantine",
    edits: [OWN_QUARANTINE_LENGTH],
    history: "doesn't cut the bootstrap pause short",
  },
  {
    without: "a confirmation is trusted for half of the shortest pause",
    edits: [edit("src/core/protocol/bootstrap-pause", "clockSkewMs: 0 }, 0)", "clockSkewMs: 10_000 }, 0)")],
    history: "is awaited by a client whose own bootstrap pause is longer",
  },
  {
    without: "all servers end with the same quorum after two bootstraps at once",
    edits: [edit(MEMBERSHIP_RULES, "one.quorum < other.quorum", "false")],
    history: "two clients that bootstrap at once with different quorums agree on the smaller one",
  },
  {
    without: "only a current silence ends the wait for a server",
    edits: [
      edit(
        SPLIT_BRAIN_CHECK,
        "membership.isAwaited(endpoint, now)",
        "!endpoint.isFailing && membership.isAwaited(endpoint, now)",
      ),
    ],
    history: "is awaited, although a request to it once timed out",
  },
  {
    without: "a late answer that shows another holder ends the lease",
    edits: [edit(SPLIT_BRAIN_CHECK, 'locks.lease?.lose("revoked");', "")],
    history: "loses the lock as soon as it learns of the other holder; the server was reclaimed: false",
  },
  {
    without: "a silent former member is cleared only until it answers",
    edits: [edit(VIEW, "? endpoint.hasFailed :", "? true :")],
    history:
      "a removed server that was bootstrapped again revokes a lease by its late reply, and no other lease follows",
  },
  {
    without: "an empty server proves nothing before its pause has ended",
    edits: [edit(VIEW, "reply.askedAt < reply.pauseEndsAt", "false")],
    history:
      "a refused client gets no lock when the server in use restarts, and only the tried ones keep their data",
  },
  {
    without: "servers that were unused are asked again before a client joins",
    edits: [edit(VIEW, "reply.askedAt < at)", "false)")],
    history: "a client does not join by what a server said long ago",
  },
  {
    without: "a reply to the same round of requests is not fresh",
    edits: [edit(VIEW, "[each.reply.receivedAt]", "[each.reply.firstAskedAt]")],
    history: "two clients whose requests cross two separate bootstraps do not join different deployments",
  },
  {
    without: "a holder does not leave its deployment",
    edits: [edit(VIEW, "if (holdsLease || ", "if (")],
    history: "a holder that probes only after the pause stays with its only server",
  },
  {
    without: "a presumption about a silent endpoint is not final",
    edits: [edit(VIEW, ': standing !== "presumed-member"', ": true")],
    history: "stops taking locks and warns when the endpoint turns out to serve another deployment",
  },
  {
    without: "a holder repairs its deployment even if it may not take new locks",
    edits: [edit(VIEW, "!(holdsLease || mayLock(view))", "!mayLock(view)")],
    history: "goes on repairing its deployment for the lease that it holds",
  },
  {
    without: "all servers end with the same names after two bootstraps at once",
    edits: [edit(MEMBERSHIP_RULES, "return isFirst || (", "return (")],
    history: "by two names at once has one holder, and each server is known by one name afterwards",
  },
  {
    without: "spares don't count towards the quorum",
    edits: [edit("src/core/protocol/quorum", "members >= rule.quorum", "members + spares >= rule.quorum")],
    history: "the spares alone neither grant nor extend a lock",
  },
  {
    without: "only members set the token",
    edits: [edit("src/core/protocol/tally", 'isSpareGrant ? "locked"', 'false ? "locked"')],
    history: "a spare stores the lock, but its counter doesn't set the token",
  },
  {
    without: "an extension waits for members that may revoke the lease",
    edits: [edit("src/core/protocol/extension", "return areMembersUndecided", "return false")],
    history: "a forced release revokes the lease, even if the spares deny it first",
  },
  {
    without: "a twin has no vote",
    edits: [edit(VIEW, "storedIdIn(membership, other) === id && isStronger(other)", "false")],
    history: "doesn't vote beside that member",
  },
  {
    without: "a server keeps its id when a client upgrades it",
    edits: [edit(MEMBERSHIP_RULES, "{ ...after, self: before.self }", "after")],
    history: "is told apart by change-servers, and a client that remembers the old id doesn't write it back",
  },
  {
    without: "a client forgets which member an endpoint was once that member has another address",
    edits: [edit(VIEW, "isElsewhere ? undefined : memberAt(membership, reported.addressId)", "reported.id")],
    history:
      "a client that was idle during a rename doesn't take a new server at the old address for the member",
  },
  {
    without: "a reply is stale once another endpoint has reported its id",
    edits: [edit(VIEW, 'if (mayHaveMovedAway(membership, endpoint, endpoints)) return "stale";', "")],
    history: "one server's old and new replies don't make a client join its deployment",
  },
  {
    without: "an endpoint forgets an id that another one reports",
    edits: [
      edit(
        VIEW,
        "withoutLostId(membership, withReportedId(membership, each, all), all)",
        "withReportedId(membership, each, all)",
      ),
    ],
    history: "a holder repairs its member at the new address",
  },
  {
    without: "only the very leftover that a client saw is replaced",
    edits: [
      edit(
        MEMBERSHIP_RULES,
        "stored === leftover",
        "before.deploymentId === parseMembership(leftover)?.deploymentId",
      ),
    ],
    history: "is not taken by a late request, if its bootstrap has completed meanwhile",
  },
];

/** The exhaustive search in `test/exhaustive` must find these. */
export const EXHAUSTIVE_BUGS: readonly Bug[] = [
  { without: "the pause", edits: [edit(VIEW, "reply.askedAt < reply.pauseEndsAt", "false")] },
  {
    without: "the pin",
    edits: [edit(VIEW, "(stays && view.isPinned) || mayPin(membership, endpoints)", "false")],
  },
  {
    without: "the join rule",
    edits: [edit(VIEW, 'if (isForeign(membership, endpoint, endpoints)) return "foreign";', "")],
  },
  { without: "the presumption about aliases", edits: [edit(VIEW, "silent.length <= unaccounted", "false")] },
];
