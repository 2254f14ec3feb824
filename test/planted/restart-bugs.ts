/**
 * One bug for each rule about volatile servers that restart. Each names the incident of `restart-world.ts`
 * that finds it.
 */
import type { Incident } from "../simulation/restart-world.js";
import type { BugWithHistory } from "./membership-bugs.js";

const BOOTSTRAPPER = "src/core/locker/membership/bootstrapper";
const BOOTSTRAP_PAUSE = "src/core/protocol/bootstrap-pause";
const INIT = "src/core/admin/bootstrap";
const METADATA = "src/core/protocol/metadata";
const SPLIT_BRAIN = "src/core/protocol/split-brain";

export const RESTART_BUGS: readonly (BugWithHistory & { readonly history: Incident })[] = [
  {
    without: "servers that have just started serve their quarantine",
    edits: [{ file: BOOTSTRAPPER, find: "!isOperator && this.#hasJustRestarted", put: "false" }],
    history: "all servers restart under a frozen or partitioned holder",
  },
  {
    without: "the uptime must exceed a whole quarantine",
    edits: [{ file: BOOTSTRAP_PAUSE, find: "uptimeMs < quarantineMs", put: "uptimeMs < quarantineMs / 20" }],
    history: "all servers restart under a frozen or partitioned holder",
  },
  {
    without: "one server that has just started makes all of them wait",
    edits: [
      {
        file: BOOTSTRAPPER,
        find: "endpoints.some(({ quarantine, backend, deployment }) =>",
        put: "endpoints.every(({ quarantine, backend, deployment }) =>",
      },
    ],
    history: "one server restarts, and the others are flushed",
  },
  {
    without: "servers that have been up for longer start after the pause",
    edits: [{ file: BOOTSTRAP_PAUSE, find: "uptimeMs < quarantineMs", put: "true" }],
    history: "all servers restart on an idle day",
  },
  {
    without: "the membership is written before the wait",
    edits: [
      {
        file: BOOTSTRAPPER,
        find: "if (mustWait) return session.installMembership(incarnation, text, startupWait);",
        put: "if (mustWait) return session.status();",
      },
    ],
    history: "all servers restart, and one dies during the wait",
  },
  {
    without: "a bootstrap may be finished during the wait",
    edits: [{ file: BOOTSTRAPPER, find: "isUnfinished ? undefined", put: "false ? undefined" }],
    history: "a bootstrap misses one server, which dies during the wait",
  },
  {
    without: "every listed server joins the startup wait",
    edits: [{ file: BOOTSTRAPPER, find: "other !== endpoint", put: "false" }],
    history: "the members restart beside listed spares",
  },
  {
    without: "the startup wait counts from the latest quarantine",
    edits: [
      {
        file: BOOTSTRAP_PAUSE,
        find: "Math.min(...agesMs)",
        put: "agesMs.length === 0 ? Infinity : Math.max(...agesMs)",
      },
    ],
    history: "the members restart while new spares are still quarantined",
  },
  {
    without: "a spare that is repaired joins the startup wait too",
    edits: [
      {
        file: "src/core/locker/membership/tracker",
        find: "this.#bootstrapper.unfinishedWaitAgeMs()",
        put: "undefined",
      },
    ],
    history: "a bootstrap misses the spares, and another client repairs them",
  },
  {
    without: "a holder leaves its member to a deployment that the spares have joined",
    edits: [
      {
        file: "src/core/protocol/membership-view",
        find: "if (isClaimedBySpares(membership, endpoint, endpoints)) return undefined;",
        put: "",
      },
    ],
    history: "the only member keeps crashing beside spares, and its holder comes back in between",
  },
  {
    without: "a grant needs a majority of the list",
    edits: [
      {
        file: "src/core/locker/vote/attempt",
        find: "startTally(this.#quorumConfig,",
        put: "startTally({ ...this.#quorumConfig, listMajority: 1 },",
      },
    ],
    history: "a client asks the only member, while a forced deployment with the same list has the spares",
  },
  {
    without: "an extension needs a majority of the list",
    edits: [
      {
        file: "src/core/locker/vote/extend",
        find: "listMajority, isSpare }",
        put: "listMajority: 1, isSpare }",
      },
    ],
    history: "an operator forces the spares to go on, while a holder with the same list reaches the member",
  },
  {
    without: "the locks in a known spare's snapshot are not suspect",
    edits: [
      { file: "src/core/locker/vote/split-brain-check", find: "this.#isSpare[index] === true", put: "false" },
    ],
    history: "a spare restarts from a snapshot with a released lock",
  },
  {
    without: "an empty spare shows earlier use",
    edits: [
      { file: "src/core/protocol/earlier-use", find: 'return phase === "quarantine"', put: "return true" },
    ],
    history: "a hook runs init after the members have restarted beside listed spares",
  },
  {
    without: "a spare in the startup wait shows earlier use",
    edits: [{ file: BOOTSTRAPPER, find: "isStartup: quarantine === undefined", put: "isStartup: false" }],
    history: "a hook runs init after the members have restarted beside listed spares",
  },
  {
    without: "init only ends the startup wait",
    edits: [{ file: INIT, find: 'phase !== "startup-wait"', put: 'phase === "in-service"' }],
    history: "a hook runs init after all servers have restarted under a healthy holder",
  },
  {
    without: "init serves the pause under strict too",
    edits: [{ file: BOOTSTRAPPER, find: "isStrict ? pauseMs : 0", put: "0" }],
    history: "a strict hook runs init under a healthy holder",
  },
  {
    without: "a forced membership starts a quarantine",
    edits: [{ file: METADATA, find: "joinsByForce ? untilMs", put: "false ? untilMs" }],
    history: "an operator forces the spares to go on without the members",
  },
  {
    without: "the locks in a member's own snapshot are not suspect",
    edits: [{ file: SPLIT_BRAIN, find: "!isOurs(deploymentId) || !isOurs(deploymentBefore)", put: "true" }],
    history: "one server restarts from a snapshot with a released lock",
  },
  {
    without: "a restart during a quarantine leaves the locks suspect",
    edits: [{ file: METADATA, find: "quarantineLeftMs(found, nowMs) > 0", put: "false" }],
    history: "a reclaimed server restarts from a snapshot with a stale client's lock",
  },
  {
    without: "the locks of a server that had no membership are suspect",
    edits: [{ file: SPLIT_BRAIN, find: "!isOurs(deploymentBefore)", put: "false" }],
    history: "an operator quarantines a server with a stale client's lock",
  },
];
