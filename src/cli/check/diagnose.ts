/** The conclusions of `check` about the backends. Pure functions. */
import type { BackendIdentity, Deployment, Finding } from "../../store/backend.js";
import { majority } from "../../protocol/quorum.js";
import { isVoter, parseMembership, quorumOf, type StoredMembership } from "../../protocol/membership.js";
import { wasInterrupted } from "../../protocol/reconfiguration.js";
import { canOutlastFailover } from "../../protocol/timing.js";
import { hostWrongByMs, type ClockOffset } from "../../protocol/wall-clocks.js";
import { messageWithoutBackend, type BackendError } from "../../errors/errors.js";
import type { BackendHealth } from "../../admin/check-health.js";
import { formatMs } from "../../config/duration.js";
import { adviceFor, CAN_RUN, remedyFor, RIGHTS } from "../../errors/remedies.js";

export const TOPICS = [
  "version",
  "role",
  "durability",
  "eviction",
  "access",
  "clock",
  "storage",
  "answer",
  "service",
  "restart",
  "duplicate",
  "trial",
  "number",
  "servers",
] as const;
type Topic = (typeof TOPICS)[number];

export interface CheckFinding {
  readonly level: Finding["level"];
  readonly topic: Topic;
  readonly text: string;
  /** The next step for the operator, if there is one. */
  readonly remedy: string | undefined;
}

/** "new": never used. "refused": it refuses these options. "duplicate": the same server as another one. */
export type CheckedState = "voting" | "quarantined" | "new" | "refused" | "unreachable" | "duplicate";

export interface BackendReport extends BackendHealth {
  /** Product and version, if known. */
  readonly server: string | undefined;
  readonly state: CheckedState;
  readonly findings: readonly CheckFinding[];
}

export interface CheckReport {
  readonly backends: readonly BackendReport[];
  readonly overall: readonly CheckFinding[];
  readonly votes: number;
  readonly quorum: number;
}

/** `ttlMs`: of locks that ask for no TTL of their own. */
export type CheckedDeployment = Deployment & { readonly ttlMs?: number };

const SLOW_MS = 100;
const LOAD = "check its load, and the network to it";

/** `refused` has the errors of the trial locks, by backend. */
export function diagnose(
  examined: readonly BackendHealth[],
  deployment: CheckedDeployment,
  refused: ReadonlyMap<string, BackendError | undefined>,
): CheckReport {
  const set = newestMembership(examined);
  const states = examined.map((each) => standingOf(each, examined, set));
  // A backend that is in service but cannot write is of no use to a quorum.
  const votes = examined.filter(({ backend }, i) => states[i] === "voting" && !refused.get(backend)).length;
  const quorum = set === undefined ? deployment.quorum : quorumOf(set);
  const size = set?.ids.length ?? examined.length;
  const isInUse = states.some((state) => state === "voting" || state === "quarantined");
  // From the slowest to the fastest.
  const clocks = examined
    .flatMap(({ backend, clock }): readonly NamedClock[] =>
      clock === undefined ? [] : [{ backend, ...clock }],
    )
    .toSorted((a, b) => a.offsetMs - b.offsetMs);
  const offHost = hostClockFindings(clocks, deployment);
  const backends = examined.map((each, i): BackendReport => {
    const { backend, kind, health, latencyMs, clock } = each;
    const state = states[i] ?? "new";
    const reply = health.kind === "reply" ? health.reply : undefined;
    const refusal = refused.get(backend);
    // The title shows the version, and the trial knows better than a list of rights.
    const untold = ["version", refusal?.code === "BACKEND_NO_PERMISSION" && "access"];
    const reported = (reply?.findings ?? []).filter(
      ({ topic, level }) => level !== "good" || !untold.includes(topic),
    );
    const findings = [
      ...(state === "voting" && refusal !== undefined ? [] : serviceFindings(each, state, isInUse)),
      ...(state === "voting" && votes <= quorum ? electionFindings(each, deployment) : []),
      ...(latencyMs === undefined || latencyMs < SLOW_MS
        ? []
        : [warning("answer", `takes ${formatMs(latencyMs)} to answer`, LOAD)]),
      ...reported.map((finding): CheckFinding => ({ remedy: undefined, ...finding })),
      ...(offHost.length > 0 || clock === undefined ? [] : clockFindings(clock, deployment)),
      ...trialFindings(refusal, reported, kind),
    ];
    return { ...each, server: reply?.server, state, findings: bySeverity(findings) };
  });
  const overall = [
    voteFinding(states, votes, { quorum, size }),
    // With more in the list, their own notes say how they come into use.
    ...(examined.length <= size ? redundancyFindings(size, examined) : []),
    ...(set === undefined ? [] : changeFindings(set, examined)),
    ...backends.flatMap(sameServerFindings),
    ...offHost,
    ...pairFindings(clocks, deployment),
  ];
  return { backends, overall: bySeverity(overall), votes, quorum };
}

/** All notes, each with the name of its backend or "all". */
export function findingsOf(
  of: CheckReport,
): readonly { readonly about: string; readonly finding: CheckFinding }[] {
  return [
    ...of.backends.flatMap(({ backend, findings }) =>
      findings.map((finding) => ({ about: backend, finding })),
    ),
    ...of.overall.map((finding) => ({ about: "all", finding })),
  ];
}

const findingOf =
  (level: CheckFinding["level"]) =>
  (topic: Topic, text: string, remedy?: string): CheckFinding => ({ level, topic, text, remedy });
const good = findingOf("good");
const warning = findingOf("warning");
const problem = findingOf("problem");

function bySeverity(findings: readonly CheckFinding[]): readonly CheckFinding[] {
  return (["problem", "warning", "good"] as const).flatMap((level) =>
    findings.filter((finding) => finding.level === level),
  );
}

function standingOf(
  each: BackendHealth,
  all: readonly BackendHealth[],
  set: StoredMembership | undefined,
): CheckedState {
  const { status, sameServerAs } = each;
  const before = all.slice(0, all.indexOf(each));
  if (before.some(({ backend }) => sameServerAs.includes(backend))) return "duplicate";
  if (all.every(isNew) || isUnused(each) || isNotAMember(each)) return "new";
  if (status.kind === "reply") {
    if (status.reply.kind !== "in-service") return "quarantined";
    return set === undefined || isVoter(set, storedBy(each)) ? "voting" : "new";
  }
  return each.latencyMs === undefined ? "unreachable" : "refused";
}

/** Unused, or quarantined without ever having been told a set. */
export function isNew(each: BackendHealth): boolean {
  const { status } = each;
  const isUnjoined =
    status.kind === "reply" &&
    status.reply.kind === "quarantined" &&
    status.reply.identity.membership === undefined;
  return isUnused(each) || isUnjoined;
}

/** It stores no set, or has been taken out of it. */
function isNotAMember({ status }: BackendHealth): boolean {
  return status.kind === "fault" && status.error.code === "BACKEND_NOT_A_MEMBER";
}

function isUnused({ status }: BackendHealth): boolean {
  return status.kind === "reply" && status.reply.kind === "unused";
}

function serviceFindings(
  each: BackendHealth,
  state: CheckedState,
  isInUse: boolean,
): readonly CheckFinding[] {
  switch (state) {
    case "voting":
      return [good("service", "in service, votes")];
    case "quarantined": {
      const reply = each.status.kind === "reply" ? each.status.reply : undefined;
      const leftMs = reply !== undefined && "remainingMs" in reply ? reply.remainingMs : 0;
      const text = `does not vote for another ${formatMs(leftMs)}: its memory is new (restart, restore or first use)`;
      return [warning("service", text, "wait: it votes again by itself")];
    }
    case "new":
      if (each.isForeign) {
        const text = "other programs started it separately, with another list of servers: it does not vote";
        const finding = each.isMember ? warning : problem;
        return [finding("service", text, `if it was only tried, run quorum-lock quarantine ${each.backend}`)];
      }
      return [
        isInUse
          ? warning(
              "service",
              "new, taken out, or lost its data, while the others are in use: it does not vote",
              `if it is new, ${CHANGE}, once all of them name it; if it lost its data, wait: programs that run tell it`,
            )
          : good("service", "new: never used"),
      ];
    case "refused":
    case "unreachable":
      return faultFindings(each);
    case "duplicate":
      return [];
  }
}

/** Warns if a lease with the configured TTL would expire while the backend elects a new leader. */
function electionFindings(
  { capabilities, health }: BackendHealth,
  { ttlMs = Infinity, maxTtlMs }: CheckedDeployment,
): readonly CheckFinding[] {
  const { failoverMs = capabilities.failoverMs ?? 0 } = health.kind === "reply" ? health.reply : {};
  if (canOutlastFailover(ttlMs, failoverMs)) return [];

  const text = `the election of a new leader can stop it for ${formatMs(failoverMs)}, so locks with a TTL of ${formatMs(ttlMs)} would expire`;
  const remedy = canOutlastFailover(maxTtlMs, failoverMs)
    ? `use a TTL of ${formatMs(Math.min(2 * failoverMs, maxTtlMs))}`
    : `use a TTL of ${formatMs(2 * failoverMs)}, and raise --max-ttl to match`;
  return [warning("restart", text, remedy)];
}

function trialFindings(
  refusal: BackendError | undefined,
  findings: readonly Finding[],
  kind: string,
): CheckFinding[] {
  if (refusal === undefined || isExplained(refusal, findings)) return [];
  return [problem("trial", `gives no lock: ${whatOf(refusal)}`, remedyOf(refusal, kind))];
}

function remedyOf(error: BackendError, kind: string): string | undefined {
  if (error.code === "BACKEND_NO_PERMISSION") {
    const [, statement = adviceFor(error.message) ?? `${RIGHTS}${kind}`] = error.message.split(CAN_RUN);
    return statement;
  }
  // The command itself has the wrong options.
  if (error.code === "BACKEND_METADATA_MISMATCH") return "give check the options that your programs have";
  return remedyFor([error]) ?? adviceFor(error.message);
}

function faultFindings({ kind, status, health, latencyMs }: BackendHealth): readonly CheckFinding[] {
  const errors = [status, health].flatMap((answer) => (answer.kind === "fault" ? [answer.error] : []));
  const findings = health.kind === "reply" ? health.reply.findings : [];
  const told = errors.filter((error) => !isExplained(error, findings));
  return [...new Map(told.map((error) => [error.message, error])).values()].map((error) => {
    return problem(latencyMs === undefined ? "answer" : "service", whatOf(error), remedyOf(error, kind));
  });
}

function whatOf(error: BackendError): string {
  const [what = ""] = messageWithoutBackend(error).split(CAN_RUN);
  return what;
}

/** A finding tells the cause: a replica is read-only, and a user lacks rights. */
function isExplained({ code }: BackendError, findings: readonly Finding[]): boolean {
  const cause = { BACKEND_READONLY: "role", BACKEND_NO_PERMISSION: "access" }[code as string];
  return findings.some(({ topic, level }) => topic === cause && level === "problem");
}

const TIME_REMEDY = "run a time service (chrony, ntpd) on all hosts";

interface NamedClock extends ClockOffset {
  readonly backend: string;
}

function allowed({ clockSkewMs }: Deployment): string {
  return `${formatMs(clockSkewMs)} is allowed (--clock-skew)`;
}

function clockFindings(
  { offsetMs, uncertaintyMs }: ClockOffset,
  deployment: Deployment,
): readonly CheckFinding[] {
  const atLeastMs = Math.abs(offsetMs) - uncertaintyMs;
  if (atLeastMs <= deployment.clockSkewMs / 2) return [];
  const direction = offsetMs < 0 ? "behind" : "ahead of";
  const text = `its clock is ${formatMs(Math.abs(offsetMs))} ${direction} this host's; ${allowed(deployment)}`;
  return [(atLeastMs > deployment.clockSkewMs ? problem : warning)("clock", text, TIME_REMEDY)];
}

/** If most backends disagree with this host, its clock is wrong. */
function hostClockFindings(clocks: readonly NamedClock[], deployment: Deployment): readonly CheckFinding[] {
  const offsetMs = clocks.length < 2 ? 0 : hostWrongByMs(clocks, deployment.clockSkewMs);
  if (offsetMs === 0) return [];
  const text = `the clock of this host is at least ${formatMs(Math.abs(offsetMs))} ${offsetMs > 0 ? "behind" : "ahead of"} those of most backends`;
  return [
    problem("clock", `${text}; ${allowed(deployment)}`, `set the clock of this host right; ${TIME_REMEDY}`),
  ];
}

/** Two clocks may be near enough to this host, but too far from each other. */
function pairFindings(clocks: readonly NamedClock[], deployment: Deployment): readonly CheckFinding[] {
  const [first, last] = [clocks[0], clocks.at(-1)];
  if (first === undefined || last === undefined) return [];
  const apartMs = last.offsetMs - first.offsetMs;
  if (apartMs - first.uncertaintyMs - last.uncertaintyMs <= deployment.clockSkewMs) return [];
  const text = `the clocks of ${first.backend} and ${last.backend} are ${formatMs(apartMs)} apart; ${allowed(deployment)}`;
  return [problem("clock", text, TIME_REMEDY)];
}

/** Only the first backend of a server has this note. */
function sameServerFindings({ backend, sameServerAs, state }: BackendReport): readonly CheckFinding[] {
  if (sameServerAs.length === 0 || state === "duplicate") return [];
  const text = `${[backend, ...sameServerAs].join(" and ")} are one server: its failure counts ${sameServerAs.length + 1} times`;
  return [problem("duplicate", text, "give each backend a server of its own")];
}

interface Deciding {
  readonly quorum: number;
  /** The number of servers that decide. */
  readonly size: number;
}

/**
 * One durable backend is a setup that we recommend: it may be a cluster with its own failover, and otherwise its locks
 * survive a restart. One volatile backend pauses locking after every restart, and two are less available than one.
 */
function redundancyFindings(size: number, examined: readonly BackendHealth[]): readonly CheckFinding[] {
  if (size === 2) {
    return [
      warning(
        "number",
        "with two backends, a failure of either one stops all locks",
        "use one, three or five",
      ),
    ];
  }
  if (size > 2) return [];

  if (examined.every(({ capabilities }) => capabilities.durable)) {
    return [good("number", "one durable backend: locks are available whenever it is")];
  }
  const text = "the only backend is not durable: every restart loses its locks and pauses locking";
  return [warning("number", text, "use a durable backend, or three independent ones")];
}

function voteFinding(
  states: readonly CheckedState[],
  votes: number,
  { quorum, size: n }: Deciding,
): CheckFinding {
  if (states.every((state) => state === "new")) {
    return good("number", "all new: nothing was ever locked here");
  }
  const counts = `${votes} of ${n} vote, ${quorum} needed`;
  const isShort = states.length < n;
  const remedy = isShort ? `name all ${n}; if some are stopped for good, ${CHANGE}` : undefined;
  if (votes < quorum) return problem("number", `${counts}: no lock is granted or renewed`, remedy);
  if (votes === n) return good("number", counts);
  const spare = votes === quorum ? "the next failure stops all locks" : `${votes - quorum} more may fail`;
  return warning("number", `${counts}: ${spare}`, remedy);
}

function identityOf({ status }: BackendHealth): BackendIdentity | undefined {
  return status.kind === "reply" && "identity" in status.reply ? status.reply.identity : undefined;
}

function storedBy(each: BackendHealth): StoredMembership | undefined {
  return parseMembership(identityOf(each)?.membership);
}

/** The set that the servers go by; undefined if none has told one. */
function newestMembership(examined: readonly BackendHealth[]): StoredMembership | undefined {
  return examined.flatMap((each) => storedBy(each) ?? []).toSorted((a, b) => b.version - a.version)[0];
}

const CHANGE = "run quorum-lock change-servers with the options of your programs";

/** Tells of a change that was cut off. */
function changeFindings(set: StoredMembership, examined: readonly BackendHealth[]): readonly CheckFinding[] {
  const hasNote = examined.some((each) => identityOf(each)?.pending !== undefined);
  if (!wasInterrupted(set, hasNote, majority(set.ids.length))) return [];
  const text = `a change of the servers was cut off: ${set.ids.length} decide for now, and ${quorumOf(set)} of them must run`;
  return [warning("servers", text, `${CHANGE} again: it goes on from there`)];
}
