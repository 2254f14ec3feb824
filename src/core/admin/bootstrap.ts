/**
 * `locker.admin.bootstrap()` and `quorum-lock init`: skips the startup wait of new servers.
 *
 * Suppose A and B restart under a lease, and C still stores the membership. If this ended the quarantines of
 * A and B, they would grant the key again. So it writes nothing once any server shows that the deployment has
 * been used. Servers that have all restarted empty look new, though, and a holder that has outlived them
 * would get a rival. So it must not run whenever an application starts.
 *
 * With `force`, it recovers a deployment that has lost its membership. That never ends a quarantine either.
 */
import {
  DeploymentMismatchError,
  InvalidOptionError,
  NoQuorumError,
  type VoteReport,
} from "../errors/errors.js";
import { optionNames, rejectUnknownOptions } from "../errors/validate.js";
import type { LockerCore } from "../locker/core.js";
import type { Endpoint } from "../locker/endpoint/endpoint.js";
import { voteReport } from "../locker/endpoint/vote-report.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import { peekAt, query, type Answer } from "../locker/query/query.js";
import { shortHash } from "../locker/short-hash.js";
import { showsEarlierUse, type ServerState } from "../protocol/earlier-use.js";
import {
  forcedMembership,
  formatMembership,
  parseMembership,
  withAddresses,
  type Membership,
} from "../protocol/membership.js";
import { elapsedMs, type Instant } from "../protocol/time.js";
import type { BackendSession, PeekReply, StatusReply } from "../store/backend.js";
import { addressesOf } from "./server-change-plan.js";

/** The result of `locker.admin.bootstrap`. */
export interface BootstrapReport {
  /**
   * - "initialized": the backends were new, and vote now.
   * - "in-use": the backends show signs of earlier use, so nothing was changed.
   * - "recovered": `force` has installed a membership. Those backends vote after their quarantine.
   */
  readonly outcome: "initialized" | "in-use" | "recovered";
  /** The names of the backends that this call has changed. */
  readonly initialized: readonly string[];
}

/** Options for `locker.admin.bootstrap`. */
export interface BootstrapOptions {
  /**
   * Recovers a deployment whose other members are permanently gone. It installs a membership on the listed
   * backends, of which a quorum must respond, and locking resumes within one quarantine. Use this only if no
   * running client can reach the missing members, because such a client could keep taking locks there.
   * Default false.
   */
  readonly force?: boolean | undefined;
}

/** What the listed backends show. @internal */
export interface Survey {
  /** "unknown": the backends that respond look new, but the others may not be. */
  readonly state: "new" | "in-use" | "unknown";
  /** In the order of the endpoints. */
  readonly answers: readonly Answer<PeekReply>[];
}

const OPTIONS = optionNames<BootstrapOptions>({ force: true });
const IN_USE: BootstrapReport = { outcome: "in-use", initialized: [] };
const ALL_MUST_RESPOND = "every backend must respond: remove permanently stopped ones from the list";
const QUORUM_MUST_RESPOND =
  "a quorum of the listed backends must respond: remove permanently stopped ones from the list";

/** See `Admin.bootstrap`. @internal */
export async function bootstrapAll(
  core: LockerCore,
  options: BootstrapOptions = {},
): Promise<BootstrapReport> {
  rejectUnknownOptions(options, OPTIONS, "the options of bootstrap");
  const { force = false } = options;
  if (typeof force !== "boolean") throw new InvalidOptionError("force", "true or false", force);

  const startedAt = core.system.now();
  if (force) return recover(core, startedAt);

  const { state, answers } = await survey(core);
  rejectMisconfiguration(core, answers);
  switch (state) {
    case "new":
      return initialize(core, startedAt);
    case "in-use":
      return IN_USE;
    case "unknown":
      throw noQuorum(core, answers, startedAt, ALL_MUST_RESPOND);
  }
}

/** Writes nothing, not even a missing metadata record. @internal */
export async function survey(core: LockerCore): Promise<Survey> {
  await awaitConnections(core, "all");
  const answers = await Promise.all(core.endpoints.map((endpoint) => peekAt(core, endpoint)));
  return { state: stateOf(answers), answers };
}

function stateOf(answers: Survey["answers"]): Survey["state"] {
  const servers = answers.flatMap((answer) => (answer.kind === "reply" ? [serverStateOf(answer.reply)] : []));
  if (showsEarlierUse(servers)) return "in-use";
  return servers.length === answers.length ? "new" : "unknown";
}

function serverStateOf(reply: PeekReply): ServerState {
  // The first request to an unused server starts its quarantine.
  if (reply.kind === "unused") return { phase: "quarantine", membership: undefined };

  const { membership } = reply.identity;
  if (reply.kind === "in-service") return { phase: "in-service", membership };
  return { phase: reply.isStartup === true ? "startup-wait" : "quarantine", membership };
}

// New servers

async function initialize(core: LockerCore, startedAt: Instant): Promise<BootstrapReport> {
  const { endpoints, membership } = core;
  const fromAll = async (
    request: (endpoint: Endpoint) => Promise<Answer<StatusReply>>,
  ): Promise<Survey["answers"]> => {
    const answers = await Promise.all(endpoints.map(request));
    rejectMisconfiguration(core, answers);
    if (answers.some(({ kind }) => kind === "fault"))
      throw noQuorum(core, answers, startedAt, ALL_MUST_RESPOND);
    return answers;
  };

  await fromAll((endpoint) => statusOf(core, endpoint));
  // This does nothing if a holder repairs a server during the pause.
  await membership.bootstrap(true);
  const answers = await fromAll((endpoint) => endStartupWait(core, endpoint));

  if (membership.allVote && endpoints.every(({ quarantine }) => quarantine === undefined)) {
    return { outcome: "initialized", initialized: endpoints.map(({ backend }) => backend.name) };
  }
  // This locker may remember a membership that all servers have lost.
  const remembersUse = membership.view.areAllEmpty && membership.quorumConfig.membership !== undefined;
  if (remembersUse || stateOf(answers) === "in-use") return IN_USE;
  const hint = "the bootstrap has not reached every backend: try again, or let clients finish it";
  throw noQuorum(core, answers, startedAt, hint);
}

/** A client has bootstrapped the server before we could. Any other quarantine runs its course. */
async function endStartupWait(core: LockerCore, endpoint: Endpoint): Promise<Answer<StatusReply>> {
  const status = await statusOf(core, endpoint);
  if (status.kind === "fault" || serverStateOf(status.reply).phase !== "startup-wait") return status;

  // If the request is late, and the server has restarted or been reclaimed by then, one of these two no
  // longer matches.
  const { incarnation, membership } = status.reply.identity;
  return ask(core, endpoint, (session) => session.endQuarantine(incarnation, { membership }));
}

// Recovery

async function recover(core: LockerCore, startedAt: Instant): Promise<BootstrapReport> {
  const { endpoints, membership, quorum } = core;
  await awaitConnections(core, "all");
  const statuses = await Promise.all(endpoints.map((endpoint) => statusOf(core, endpoint)));
  if (statuses.filter(({ kind }) => kind === "reply").length < quorum)
    throw noQuorum(core, statuses, startedAt, QUORUM_MUST_RESPOND);

  // A forced membership outranks all others, so it is the last resort.
  const usable = usableMembership(core, statuses);
  const chosen = usable ?? newForcedMembership(core);
  const changed = new Set<Endpoint>();
  const answers = await Promise.all(
    endpoints.map(async (endpoint) => {
      const { index } = endpoint;
      const status = statuses[index] as Answer<StatusReply>;
      const self = membership.view.idOf(index);
      const needsIt = usable === undefined || (membership.view.isEmpty(index) && usable.ids.includes(self));
      if (status.kind === "fault" || !needsIt) return status;

      // A forced membership starts a whole quarantine, since leases on the missing members may still be
      // valid.
      const { incarnation, membership: leftover } = status.reply.identity;
      const text = formatMembership({ ...chosen, self });
      const answer = await ask(core, endpoint, (session) =>
        session.installMembership(incarnation, text, { leftover }),
      );
      if (answer.kind === "reply" && answer.reply.identity.membership === text) changed.add(endpoint);
      return answer;
    }),
  );

  const ready = usable === undefined ? changed.size : answers.filter(({ kind }) => kind === "reply").length;
  if (ready < quorum)
    throw noQuorum(core, answers, startedAt, "too few backends have stored the membership: try again");

  const initialized = endpoints.filter((each) => changed.has(each)).map(({ backend }) => backend.name);
  return initialized.length === 0 ? IN_USE : { outcome: "recovered", initialized };
}

/**
 * Undefined if there is no membership, its bootstrap never completed, or too few of its members are left for
 * a quorum.
 */
function usableMembership({ membership }: LockerCore, statuses: Survey["answers"]): Membership | undefined {
  const problem = membership.problem();
  if (problem !== undefined && problem.code !== "DEPLOYMENT_MISMATCH") throw problem;

  const { view } = membership;
  const left = membership
    .listedMembers()
    .filter(({ index }) => statuses[index]?.kind === "reply" && !view.isForeign(index));
  const isUsable = problem === undefined && !view.isBootstrapping && left.length >= membership.quorum;
  return isUsable ? membership.quorumConfig.membership : undefined;
}

function newForcedMembership({ endpoints, membership: { view }, quorum, system }: LockerCore): Membership {
  // Its version is a time in seconds, and must outrank an earlier command's, even one from this very second.
  const versions = endpoints.map(({ identity }) => parseMembership(identity?.membership)?.version ?? 0);
  const atMs = Math.max(system.wallMs(), (Math.max(...versions) + 1) * 1_000);
  const forced = forcedMembership(shortHash(system.newOwner()), { ids: view.ids, quorum }, atMs);
  return withAddresses(forced, addressesOf(endpoints, view));
}

// Requests and errors

function statusOf(core: LockerCore, endpoint: Endpoint): Promise<Answer<StatusReply>> {
  return ask(core, endpoint, (session) => session.status());
}

/**
 * Also passes the reply to the tracker, which works out the membership, and which backends vote, from all
 * replies.
 */
async function ask(
  core: LockerCore,
  endpoint: Endpoint,
  call: (session: BackendSession) => Promise<StatusReply>,
): Promise<Answer<StatusReply>> {
  const askedAt = core.system.now();
  const status = await query(core, endpoint, call);
  if (status.kind === "reply") core.membership.recordReply(endpoint, askedAt, status.reply);
  return status;
}

/** Throws if this locker's settings or list don't fit what the backends store. @internal */
export function rejectMisconfiguration({ membership }: LockerCore, answers: Survey["answers"]): void {
  for (const answer of answers) {
    if (answer.kind === "fault" && answer.error.code === "BACKEND_METADATA_MISMATCH") {
      throw new DeploymentMismatchError(answer.error.backend, { cause: answer.error });
    }
  }

  const problem = membership.problem();
  if (problem !== undefined) throw problem;
}

function noQuorum(
  { endpoints, system }: LockerCore,
  answers: Survey["answers"],
  startedAt: Instant,
  hint?: string,
): NoQuorumError {
  const waitedMs = elapsedMs(startedAt, system.now());
  const votes = endpoints.map((endpoint): VoteReport => {
    const answer = answers[endpoint.index];
    if (answer?.kind === "fault") return voteReport(endpoint, answer.error, waitedMs);
    return { backend: endpoint.backend.name, vote: "granted", elapsedMs: waitedMs };
  });
  return new NoQuorumError(
    { key: "(bootstrap)", votes, attempts: 1, waitedMs, retryAfterMs: undefined },
    hint,
  );
}
