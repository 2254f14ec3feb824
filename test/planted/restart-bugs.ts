/** One bug for each rule about volatile servers that restart. Each names the incident of `restart-world.ts` that finds it. */
import type { Incident } from "../simulation/restart-world.ts";
import type { BugWithHistory } from "./membership-bugs.ts";

const BOOTSTRAPPER = "src/locker/membership/bootstrapper";
const BOOTSTRAP_PAUSE = "src/protocol/bootstrap-pause";
const METADATA = "src/protocol/metadata";
const SPLIT_BRAIN = "src/protocol/split-brain";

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
        find: "if (mustWait) return session.installMembership(incarnation, text, { isStartup: true });",
        put: "if (mustWait) return session.status();",
      },
    ],
    history: "all servers restart, and one dies during the wait",
  },
  {
    without: "a bootstrap may be finished during the wait",
    edits: [{ file: BOOTSTRAPPER, find: "quarantine.isStartup && this.#view.isBootstrapping", put: "false" }],
    history: "a bootstrap misses one server, which dies during the wait",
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
