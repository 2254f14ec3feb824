/**
 * What a locker knows about one backend's health, as a pure state machine, like a peer's `Progress` in etcd's
 * Raft.
 *
 * A fault starts an outage, which only ends when the backend does what it failed to do. A reply is not
 * enough: a full server rejects every lock, but answers the release that follows, and so would recover after
 * each of its faults.
 */
import { needsOperator, type BackendError, type BackendErrorCode } from "../../errors/errors.js";
import { isSilence } from "../../errors/remedies.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";

/** "write" is any other request that may write, such as a release. */
export type RequestKind = "acquire" | "extend" | "write" | "read";

/**
 * What a reply shows that the backend can do. Each implies those before it. A full Redis extends locks, but
 * grants none.
 */
const ABILITIES = ["reply", "vote", "extend", "grant"] as const;
export type Ability = (typeof ABILITIES)[number];

export interface Health {
  /**
   * How the latest request went. Retries and waits go by this, since a backend that can't vote may still
   * release.
   */
  readonly contact: "none" | "replying" | "failing";
  /**
   * Why the backend hasn't replied since. It may only be slow to connect, which leaves `contact` as it was.
   */
  readonly contactFault?: BackendError | undefined;
  /** Defined from the event `backendError` until `backendRecovered`. */
  readonly outage?: Outage | undefined;
  /** The latest fault of any request, even if it only concerned one key. Nothing clears it. */
  readonly latest?: { readonly fault: BackendError; readonly at: Instant } | undefined;
}

interface Outage {
  /** The outage ends with a reply that shows this ability. */
  readonly lacks: Ability;
  /** The latest fault of a vote or a write, if any has failed, and its time. */
  readonly fault: BackendError;
  readonly at: Instant;
  /** The fault of the latest `backendError` event. */
  readonly reported: BackendError;
}

export interface Failure {
  readonly fault: BackendError;
  readonly at: Instant;
  readonly request: RequestKind;
  /** What has failed: only this request, a wait for a dial that may yet succeed, or the backend. */
  readonly scope: "request" | "dial" | "backend";
  readonly isDialing: boolean;
}

export const UNKNOWN_HEALTH: Health = { contact: "none" };

/** An idle locker sends nothing, so after this long it no longer claims that an outage goes on. */
export const MAX_FAULT_MS = 900_000;
/**
 * The same for a backend that missed a vote, but has replied since. It is probably back, so no alert should
 * fire.
 */
const MAX_MISSED_VOTE_MS = 60_000;

const REFUSED_WRITES: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_READONLY",
  "BACKEND_OUT_OF_MEMORY",
  "BACKEND_NO_PERMISSION",
]);

/** Any reply shows that these faults are over, even if it doesn't end the outage. */
const NO_CONNECTION: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_NOT_CONNECTED",
  "BACKEND_DISCONNECTED",
]);

export function afterReply(health: Health, shown: Ability): Health {
  const { contact, contactFault, outage, latest } = health;
  if (contact === "replying" && contactFault === undefined && outage === undefined) return health;

  const goesOn = outage !== undefined && !implies(shown, outage.lacks);
  return { contact: "replying", outage: goesOn ? outage : undefined, latest };
}

export function afterFailure(health: Health, failure: Failure): Health {
  const { fault, at, scope, isDialing } = failure;
  const latest = { fault, at };
  if (scope === "request") return { ...health, latest };

  // After a rejected password, each request dials again. One that runs out of time during that login has
  // learned nothing new.
  const knowsCause = health.contactFault !== undefined && !isSilence(health.contactFault);
  const contactFault = knowsCause && isDialing && isSilence(fault) ? health.contactFault : fault;
  if (scope === "dial") return { ...health, contactFault, latest };

  return { contact: "failing", contactFault, outage: outageAfter(health, failure), latest };
}

/** A dial has failed that no request was waiting for. That explains later timeouts, but starts no outage. */
export function afterUnusedDial(health: Health, fault: BackendError): Health {
  return { ...health, contactFault: fault };
}

/**
 * What is wrong with the backend as a whole. Undefined if nothing is, or if it replies and its fault is out
 * of date.
 *
 * Suppose A, B and C restart, and A and B are quarantined. Their replies end every attempt before the slower
 * C has voted, so C's outage lasts as long as their quarantine. But C must not be reported as unconnected.
 */
export function faultOf({ contactFault, outage }: Health, now: Instant): BackendError | undefined {
  if (contactFault !== undefined || outage === undefined) return contactFault;
  return isCurrent(outage, now) && !NO_CONNECTION.has(outage.fault.code) ? outage.fault : undefined;
}

export function isVote(request: RequestKind): boolean {
  return request === "acquire" || request === "extend";
}

/** `kind` is that of the reply, if it has one. */
export function abilityShownBy(kind: unknown): Ability {
  switch (kind) {
    case "granted":
    case "recreated":
    // A restart or a failover has probably ended the fault. From here on, it is the quarantine that stops the
    // votes.
    case "quarantined":
      return "grant";
    case "extended":
      return "extend";
    case "held":
    case "not-owner":
      return "vote";
    default:
      return "reply";
  }
}

function outageAfter({ contact, outage }: Health, failure: Failure): Outage {
  const { fault, at } = failure;
  const own: Outage = { lacks: abilityMissedBy(failure), fault, at, reported: fault };
  if (outage === undefined) return own;

  const seemedOver = contact === "replying" && !isCurrent(outage, at);
  const mustReport = seemedOver || (needsOperator(fault.code) && fault.code !== outage.reported.code);
  // A full server that drops a connection is still full when it replies again.
  const lacks = implies(own.lacks, outage.lacks) ? own.lacks : outage.lacks;
  const cause = own.lacks === "reply" ? outage : own;
  return { ...cause, lacks, reported: mustReport ? fault : outage.reported };
}

function abilityMissedBy({ request, fault: { code } }: Failure): Ability {
  if (request !== "read" && REFUSED_WRITES.has(code)) return request === "extend" ? "extend" : "grant";
  // A server that a backup has locked still answers reads, and one with different settings still accepts
  // releases.
  return isVote(request) || code === "BACKEND_METADATA_MISMATCH" ? "vote" : "reply";
}

function isCurrent({ lacks, at }: Outage, now: Instant): boolean {
  return elapsedMs(at, now) < (lacks === "vote" ? MAX_MISSED_VOTE_MS : MAX_FAULT_MS);
}

function implies(ability: Ability, other: Ability): boolean {
  return ABILITIES.indexOf(ability) >= ABILITIES.indexOf(other);
}
