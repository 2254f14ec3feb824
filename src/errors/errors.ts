/** Every error class of quorum-lock, with its code and its data. */

import {
  causeWithoutPasswords,
  sentenceWithoutPasswords,
  withoutPasswords,
  textWithoutPasswords,
} from "./secrets.js";
import { adviceFor, CAN_RUN, remedyFor } from "./remedies.js";

export { ALARM_OFF, CAN_RUN, DOCS } from "./remedies.js";

/** The answer of one backend in an attempt. Part of every quorum error. */
export interface VoteReport {
  readonly backend: string;
  /**
   * "confirmed": it carried out an operator's request, such as a forced release. "not-asked": the other
   * backends were enough so far (option `fanOut`).
   */
  readonly vote:
    | "granted"
    | "held"
    | "denied"
    | "quarantined"
    | "confirmed"
    | "fault"
    | "no-answer"
    | "not-asked";
  /** From the first request of the attempt to the answer, or to the end of the wait. */
  readonly elapsedMs: number;
  /** The time that the other owner's lock or the quarantine has left, if the backend reported it. */
  readonly remainingMs?: number;
  /** The code of {@link VoteReport.error}. */
  readonly code?: BackendErrorCode;
  readonly error?: Error;
}

/** Codes of {@link BackendError}. */
export type BackendErrorCode =
  /** no answer within the deadline; the effect is unknown */
  | "BACKEND_TIMEOUT"
  /** no connection; nothing was sent */
  | "BACKEND_NOT_CONNECTED"
  /** the connection broke before the answer; the effect is unknown */
  | "BACKEND_DISCONNECTED"
  /** the circuit breaker is open: too many requests are unanswered, so no more are sent until it answers */
  | "BACKEND_UNRESPONSIVE"
  /** it needs a password, or refuses the given one */
  | "BACKEND_AUTH"
  /** its access rules forbid what the lock needs */
  | "BACKEND_NO_PERMISSION"
  /** it is a read-only replica */
  | "BACKEND_READONLY"
  /** it is still loading its data */
  | "BACKEND_LOADING"
  /** another client's script or transaction blocks it */
  | "BACKEND_BUSY"
  /** it has no memory left for writes; releases still work */
  | "BACKEND_OUT_OF_MEMORY"
  /** something else is stored under a key of the lock */
  | "BACKEND_WRONG_TYPE"
  /** a stored counter is not a number, or has reached its limit */
  | "BACKEND_COUNTER_CORRUPT"
  /** its metadata record cannot be read, so it may have forgotten locks */
  | "BACKEND_METADATA_UNREADABLE"
  /** its metadata record has the settings of other clients; it does not vote, the other backends do */
  | "BACKEND_METADATA_MISMATCH"
  /** it does not know the present set of servers: it is new, was taken out, or lost its data */
  | "BACKEND_NOT_A_MEMBER"
  /** another backend of the set is the same server; acquire rejects with SAME_BACKEND */
  | "BACKEND_SAME_SERVER"
  /** the server is too old, or lacks a feature that the adapter needs */
  | "BACKEND_UNSUPPORTED"
  /** any other refusal; the message has the server's text */
  | "BACKEND_REFUSED";

/** Every code that an error of quorum-lock can carry. */
export type ErrorCode =
  | "INVALID_OPTION"
  | "INVALID_KEY"
  | "INVALID_CONFIG"
  | "MISSING_PACKAGE"
  | "SAME_BACKEND"
  | "CONFIG_MISMATCH"
  | "LOCK_HELD"
  | "NO_QUORUM"
  | "QUARANTINED"
  | "ABORTED"
  | "CLOSED"
  | "LEASE_LOST"
  | "STALE_TOKEN"
  | "NO_TRANSACTION"
  | "FENCE_TABLE_MISSING"
  | "FENCE_CORRUPT"
  | "GUARD_BLOCKED"
  | BackendErrorCode;

/**
 * The union of all error classes, discriminated by `code`.
 *
 * @example
 * ```ts
 * import { QuorumLockError } from "quorum-lock";
 *
 * function retryAfterMs(error: unknown): number | undefined {
 *   return error instanceof QuorumLockError && error.code === "LOCK_HELD" ? error.retryAfterMs : undefined;
 * }
 * ```
 */
export type AnyQuorumLockError =
  | InvalidOptionError
  | InvalidKeyError
  | ConfigError
  | MissingPackageError
  | SameBackendError
  | ConfigMismatchError
  | BackendError
  | LockHeldError
  | NoQuorumError
  | QuarantinedError
  | AbortedError
  | ClosedError
  | LeaseLostError
  | StaleTokenError
  | NoTransactionError
  | FenceTableMissingError
  | FenceCorruptError
  | GuardBlockedError;

/** The union for the base class, and the instance type for any other class. */
type InstanceOf<Class extends { readonly prototype: unknown }> = QuorumLockError extends Class["prototype"]
  ? AnyQuorumLockError
  : Class["prototype"];

/** A mark on the errors of every copy of this package. */
const OURS = Symbol.for("quorum-lock.error");

/** The base class of the errors that quorum-lock throws on purpose. `code` tells them apart. */
export abstract class QuorumLockError extends Error {
  abstract readonly code: ErrorCode;

  constructor(message: string, options?: { readonly cause?: unknown }) {
    super(
      sentenceWithoutPasswords(message),
      options?.cause === undefined ? undefined : { cause: causeWithoutPasswords(options.cause) },
    );
  }

  static {
    // Not declared as a property, or the types of two copies of this package would not match.
    Object.defineProperty(this.prototype, OURS, { value: true });
  }

  /**
   * Compares codes, since a process may load several copies of this package, each with its own classes. From
   * TypeScript 5.3 on, `error instanceof QuorumLockError` yields {@link AnyQuorumLockError}, which `code` narrows.
   */
  static override [Symbol.hasInstance]<Class extends { readonly prototype: unknown }>(
    this: Class,
    value: unknown,
  ): value is InstanceOf<Class> {
    if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
    if (typeof value !== "object" || value === null || !(OURS in value)) return false;
    return Object.is(this, QuorumLockError) || Object.is(this, classOf(Reflect.get(value, "code") as string));
  }

  /** For logs. Tokens are text, since JSON has no bigint. */
  toJSON(): object {
    const fields: Record<string, unknown> = {};
    const inherited = Object.keys(Object.getPrototypeOf(this) as object);
    for (const name of [...Object.getOwnPropertyNames(this), ...inherited]) {
      const value: unknown = Reflect.get(this, name);
      // The result of a job may be large or secret.
      if (!["stack", "cause", "result"].includes(name))
        fields[name] = typeof value === "bigint" ? `${value}` : value;
    }
    return fields;
  }
}

/** `INVALID_OPTION`: an option has a value that is not allowed. */
export class InvalidOptionError extends QuorumLockError {
  override readonly name: string = "InvalidOptionError";
  readonly code = "INVALID_OPTION";
  readonly option: string;
  readonly rule: string;
  readonly value: unknown;

  constructor(option: string, rule: string, value: unknown) {
    super(`option ${option} must be ${rule}; got ${formatValue(value)}`);
    this.option = option;
    this.rule = rule;
    this.value = withoutSecret(value);
  }
}

/** `INVALID_KEY`: the key is not a string, is empty or too long, or is not well-formed Unicode. */
export class InvalidKeyError extends QuorumLockError {
  override readonly name: string = "InvalidKeyError";
  readonly code = "INVALID_KEY";
  readonly rule: string;
  readonly key: unknown;

  constructor(rule: string, key: unknown) {
    super(`a key must be ${rule}; got ${formatValue(key)}`);
    this.rule = rule;
    this.key = withoutSecret(key);
  }
}

/** The source of a value of the configuration. */
export type ConfigPlace =
  /** Lines and columns from 1; `key` is the way to the value, such as `backends[0].password`. */
  | {
      readonly kind: "file";
      readonly file: string;
      readonly line: number;
      readonly column: number;
      readonly key: string;
    }
  | { readonly kind: "variable"; readonly name: string }
  /** Of the command line, such as `--ttl`. */
  | { readonly kind: "option"; readonly name: string }
  /** An option of `loadConfig`, such as `ttlMs`. */
  | { readonly kind: "code"; readonly name: string };

/** `INVALID_CONFIG`: a value in the configuration is not allowed. The message has no password. */
export class ConfigError extends QuorumLockError {
  override readonly name: string = "ConfigError";
  readonly code = "INVALID_CONFIG";
  readonly place: ConfigPlace;
  readonly rule: string;
  /** Without secrets. */
  readonly value: string;

  constructor(place: ConfigPlace, rule: string, value: string) {
    super(`${placeText(place)} must be ${rule}; got ${value}`);
    this.place = place;
    this.rule = rule;
    this.value = value;
  }
}

/** The place as text: "variable QUORUM_LOCK_TTL", "quorum-lock.yaml:3:7: ttl". */
export function placeText(place: ConfigPlace): string {
  if (place.kind === "file") return `${place.file}:${place.line}:${place.column}: ${place.key}`;
  return `${place.kind === "variable" ? "variable" : "option"} ${place.name}`;
}

/** `MISSING_PACKAGE`: the configuration needs an optional package that is not installed or does not load. */
export class MissingPackageError extends QuorumLockError {
  override readonly name: string = "MissingPackageError";
  readonly code = "MISSING_PACKAGE";
  /** One of these packages is enough. */
  readonly packages: readonly string[];

  /** `what` is the beginning of the message, such as "this backend needs". */
  constructor(packages: readonly [string, ...string[]], what: string, options: { readonly cause: unknown }) {
    const [first] = packages;
    const which =
      packages.length > 1
        ? `one of the packages ${packages.join(", ")}, none of which is installed: npm install ${first}`
        : /^(ERR_)?MODULE_NOT_FOUND$/.test(String(Reflect.get(Object(options.cause), "code")))
          ? `the package ${first}, which is not installed: npm install ${first}`
          : `the package ${first}, which does not load here: ${String(options.cause)}`;
    super(`${what} ${which}`, options);
    this.packages = packages;
  }
}

/** `SAME_BACKEND`: two backends are the same server, which would vote twice. */
export class SameBackendError extends QuorumLockError {
  override readonly name: string = "SameBackendError";
  readonly code = "SAME_BACKEND";
  readonly backends: readonly [string, string];

  constructor(backends: readonly [string, string], how: string) {
    super(
      `backends ${backends[0]} and ${backends[1]} are ${how}; every backend must be an independent server, ` +
        `or one failure counts as two`,
    );
    this.backends = backends;
  }
}

/**
 * `CONFIG_MISMATCH`: too few backends vote, because some belong to clients with another number of backends,
 * quorum or maxTtlMs.
 */
export class ConfigMismatchError extends QuorumLockError {
  override readonly name: string = "ConfigMismatchError";
  readonly code = "CONFIG_MISMATCH";
  readonly backend: string;

  /** `votes` adds the faults of the other backends to the message. */
  constructor(backend: string, options: { readonly cause: Error; readonly votes?: readonly VoteReport[] }) {
    const { cause, votes } = options;
    const others = (votes ?? []).filter((vote) => vote.backend !== backend && vote.vote === "fault");
    super([cause.message, ...others.map(voteText)].join("; "), { cause });
    this.backend = backend;
  }
}

/** Faults that last until somebody acts. A backend with one of them is reported again if it had failed before. */
export const LASTING_FAULTS: ReadonlySet<BackendErrorCode> = new Set<BackendErrorCode>([
  "BACKEND_AUTH",
  "BACKEND_NO_PERMISSION",
  "BACKEND_UNSUPPORTED",
  "BACKEND_METADATA_MISMATCH",
]);

/** Faults after which the backend has certainly not executed the request. */
const WITHOUT_EFFECT: ReadonlySet<BackendErrorCode> = new Set<BackendErrorCode>([
  "BACKEND_UNRESPONSIVE",
  "BACKEND_NOT_CONNECTED",
  "BACKEND_AUTH",
  "BACKEND_NO_PERMISSION",
  "BACKEND_READONLY",
  "BACKEND_LOADING",
  "BACKEND_BUSY",
  "BACKEND_METADATA_UNREADABLE",
  "BACKEND_METADATA_MISMATCH",
]);

/** One backend failed or refused a request. Part of quorum errors and of the event `backendError`. */
export class BackendError extends QuorumLockError {
  override readonly name: string = "BackendError";
  readonly code: BackendErrorCode;
  readonly backend: string;

  constructor(
    code: BackendErrorCode,
    where: { readonly backend: string; readonly what: string },
    cause?: unknown,
  ) {
    // Those of OpenSSL end with a line break.
    const what = where.what.trim().replace(/\s*\n\s*/g, " ");
    const advice = adviceFor(what);
    const isKnown = advice === undefined || what.includes(advice);
    super(`backend ${where.backend}: ${what}${isKnown ? "" : ` (${advice})`}`, { cause });
    this.code = code;
    this.backend = where.backend;
  }

  /** "none": the request was certainly not executed. "unknown": it may have been, or may be later. */
  get effect(): "none" | "unknown" {
    return WITHOUT_EFFECT.has(this.code) ? "none" : "unknown";
  }
}

/** The message of a {@link BackendError} without the name of its backend. */
export function messageWithoutBackend({
  message,
  backend,
}: Pick<BackendError, "message" | "backend">): string {
  return message.replace(`backend ${backend}: `, "");
}

/** The data of an acquire that was refused. */
export interface AcquireFailureData {
  readonly key: string;
  readonly votes: readonly VoteReport[];
  readonly attempts: number;
  readonly waitedMs: number;
  /** The time after which a new try may succeed; undefined if the backends gave no hint. */
  readonly retryAfterMs: number | undefined;
}

/** The messages of refusals with a line for each server. */
const SCREENS = new WeakMap<QuorumLockError, string>();

abstract class RefusedError extends QuorumLockError implements AcquireFailureData {
  readonly key: string;
  readonly votes: readonly VoteReport[];
  readonly attempts: number;
  readonly waitedMs: number;
  readonly retryAfterMs: number | undefined;

  /** `todo`: the next step, if there is one. */
  constructor(sentence: string, data: AcquireFailureData, todo?: string) {
    const votes = data.votes.map(voteText);
    const start = `${sentence}${attemptsText(data)}`;
    const end = todo === undefined ? "" : `; ${todo}`;
    super(`${start}${votes.length === 0 ? "" : `: ${votes.join("; ")}`}${end}`);
    this.key = data.key;
    this.votes = data.votes;
    this.attempts = data.attempts;
    this.waitedMs = data.waitedMs;
    this.retryAfterMs = data.retryAfterMs;
    const lines = [`${start}:`, ...votes.map((vote) => `  ${vote}`), ...(todo === undefined ? [] : [todo])];
    if (votes.length > 0) SCREENS.set(this, sentenceWithoutPasswords(lines.join("\n")));
  }
}

/**
 * For a refusal that leaves the locker. Node prints the stack of an uncaught error, and then the fields of the error
 * itself, but not inherited ones. So the reasons end the stack, and the fields move to the prototype. Loggers such as
 * pino read them there.
 */
export function formatForUncaught(error: unknown): void {
  const screen = error instanceof QuorumLockError ? SCREENS.get(error) : undefined;
  if (screen === undefined) return;
  const callers: { stack?: string } = {};
  Error.captureStackTrace(callers, formatForUncaught);
  const frames = callers.stack?.split("\n").slice(1) ?? [];
  const inherited = Object.create(Object.getPrototypeOf(error) as object) as object;
  for (const [name, value] of Object.entries(error as object)) {
    Object.defineProperty(inherited, name, { value, enumerable: true });
    Reflect.deleteProperty(error as object, name);
  }
  Object.setPrototypeOf(error, inherited);
  (error as Error).stack = [(error as Error).name, ...frames, "", screen].join("\n");
}

/** The holder of a lock that another owner wanted. */
export interface Holder {
  /** Its option `label`; by default its host name and process id. */
  readonly label: string;
  /** About when it got the lock, as far as the clocks agree; undefined if the token does not tell. */
  readonly since: Date | undefined;
}

/** `LOCK_HELD`: another owner holds the lock, or several owners share the votes. */
export class LockHeldError extends RefusedError {
  override readonly name: string = "LockHeldError";
  readonly code = "LOCK_HELD";
  /** Several owners share the votes, so perhaps nobody holds the lock. */
  readonly contended: boolean;
  /** Undefined in a refusal without a wait, and if the backends did not show it in time. */
  readonly holder: Holder | undefined;

  constructor(
    data: AcquireFailureData,
    by: keyof typeof HELD_TEXT | LocalLease | Holder = "another",
    holder: Holder | undefined = typeof by === "object" && "label" in by ? by : undefined,
  ) {
    super(`lock ${formatValue(data.key)} ${heldText(by)}`, data);
    this.contended = by === "contenders";
    this.holder = holder;
  }
}

function heldText(by: keyof typeof HELD_TEXT | LocalLease | Holder): string {
  if (typeof by === "string") return HELD_TEXT[by];
  if ("label" in by) {
    const since = by.since?.toISOString().replace(/\.\d+/, "");
    return `is held by ${by.label}${since === undefined ? "" : ` since about ${since}`}`;
  }
  return by.isOuter
    ? `is held by the withLock around this call, with token ${by.token}: use its lease here, or pass reentrant: true here too`
    : `is already held by this process, with token ${by.token}: release that lease first, or use it here too; if the ` +
        `holder is a withLock around this call, pass reentrant: true to both`;
}

const HELD_TEXT = {
  another: "is held by another owner",
  contenders: "is contended: several owners share the votes, and perhaps nobody holds it",
  "inner-call": "is in use by another call inside the same withLock",
  permits: "has no free permit",
  itself:
    "is in use by the withRead or withWrite around this call, which would wait for itself: call it after that one",
} as const;

/** A lease that refuses another call of its own process. */
export interface LocalLease {
  readonly token: bigint;
  /** It belongs to a `withLock` whose job made the refused call. */
  readonly isOuter: boolean;
}

/** `NO_QUORUM`: too few backends answered in time. The lock may be free or held. */
export class NoQuorumError extends RefusedError {
  override readonly name: string = "NoQuorumError";
  readonly code = "NO_QUORUM";

  /** `hint` is the remedy if the backends were never in service. */
  constructor(data: AcquireFailureData, hint?: string) {
    super(
      `no quorum of backends answered for lock ${formatValue(data.key)}${hint === undefined ? "" : `; ${hint}`}`,
      data,
      remedyAgainst(data),
    );
  }
}

/** For a single attempt that ends a call. */
export function noQuorum(...of: ConstructorParameters<typeof NoQuorumError>): NoQuorumError {
  const error = new NoQuorumError(...of);
  formatForUncaught(error);
  return error;
}

function remedyAgainst({ votes }: AcquireFailureData): string | undefined {
  const faults = votes.flatMap(({ error }) => (error instanceof BackendError ? [error] : []));
  // Statements come last, so that people can copy them up to the end of the line.
  const statements = new Set(faults.flatMap(({ message }) => message.split(CAN_RUN).slice(1)));
  const toRun = statements.size === 0 ? undefined : `an administrator can run: ${[...statements].join("; ")}`;
  return [remedyFor(faults), toRun].filter(Boolean).join("; ") || undefined;
}

/** `QUARANTINED`: some backends do not vote yet, because they may have forgotten locks. */
export class QuarantinedError extends RefusedError {
  override readonly name: string = "QuarantinedError";
  readonly code = "QUARANTINED";

  constructor(
    data: AcquireFailureData,
    hint = "wait, or run quorum-lock init with the same options if no lock was in use",
  ) {
    const wait = data.retryAfterMs === undefined ? "a while" : `another ${seconds(data.retryAfterMs)}`;
    super(
      `lock ${formatValue(data.key)} cannot be granted for ${wait}: backends have a new memory (restart, failover, eviction or ` +
        `flush) and do not vote until all locks that they may have forgotten have ended` +
        `; ${hint}; tests that flush their store should use memory() or restartGuard: "off"`,
      data,
      remedyAgainst(data),
    );
  }
}

/** `ABORTED`: the caller's AbortSignal ended the wait. `cause` is the reason of the signal. */
export class AbortedError extends QuorumLockError {
  override readonly name: string = "AbortedError";
  readonly code = "ABORTED";
  readonly key: string;

  constructor(key: string, reason: unknown) {
    super(`waiting for lock ${formatValue(key)} was aborted`, { cause: reason });
    this.key = key;
  }
}

/** `CLOSED`: the locker was closed, before or during the call. */
export class ClosedError extends QuorumLockError {
  override readonly name: string = "ClosedError";
  readonly code = "CLOSED";

  constructor() {
    super("this locker is closed; create a new one with createLocker()");
  }
}

/**
 * The reason why a lease ended before its release. "expired": it was not extended in time. "revoked": the
 * lock was deleted on so many backends that no quorum is left, by a forced release or an eviction. "closed": its locker
 * was closed.
 */
export type LossReason = "expired" | "revoked" | "closed";

/** `LEASE_LOST`: the lease has ended, or has less validity left than the caller needs. */
export class LeaseLostError extends QuorumLockError {
  override readonly name: string = "LeaseLostError";
  readonly code = "LEASE_LOST";
  readonly key: string;
  readonly token: bigint;
  readonly reason: LossReason | "released" | "too-short";
  /** True if the job ran to its end, though its lock had ended before. Do not repeat it. */
  readonly finished: boolean;
  /** The result of a job that has finished. */
  readonly result: unknown;
  /** For how long nothing had run in this process, in milliseconds, if the lock ended for that reason. */
  readonly blockedMs: number | undefined;

  constructor(
    lease: { readonly key: string; readonly token: bigint },
    reason: LossReason | "released" | "too-short",
    more: {
      readonly what?: string;
      readonly blockedMs?: number | undefined;
      /** Of a job that has finished. */
      readonly job?: { readonly result: unknown };
    } = {},
  ) {
    const { what, blockedMs, job } = more;
    const [why, todo] = blockedMs === undefined ? LOSS_TEXT[reason] : blockedText(blockedMs);
    const text = `lease of ${formatValue(lease.key)} with token ${lease.token} has ended: ${why}`;
    super(what ?? (job === undefined ? `${text}; ${todo}` : `${text}. ${finishedText(job)}`));
    this.key = lease.key;
    this.token = lease.token;
    this.reason = reason;
    this.finished = job !== undefined;
    this.result = job?.result;
    this.blockedMs = blockedMs;
  }
}

function finishedText({ result }: { readonly result: unknown }): string {
  const where = result === undefined ? "" : ", and its result is in error.result";
  return (
    `But the job has finished${where}: do not repeat it. Another process may have begun the same work ` +
    "meanwhile, so look for work that was done twice"
  );
}

type LossText = readonly [why: string, todo: string];

function blockedText(ms: number): LossText {
  return [
    `nothing ran in this process for ${(ms / 1_000).toFixed(1)} s, because a job blocked the event loop or the ` +
      "process was stopped",
    "stop its work, acquire the lock again, and run such work in a child process or a worker thread",
  ];
}

const LOSS_TEXT: Readonly<Record<LeaseLostError["reason"], LossText>> = {
  expired: ["it was not extended in time", "stop its work, and acquire the lock again"],
  revoked: [
    "the lock was taken away (released by force, evicted or deleted)",
    "stop its work, and acquire the lock again",
  ],
  closed: ["its locker was closed", "release leases before you close the locker"],
  released: ["it was released", "acquire the lock again"],
  "too-short": ["it has too little validity left", "extend it first"],
};

/** `STALE_TOKEN`: a guard refused a write, because a newer holder has written before. */
export class StaleTokenError extends QuorumLockError {
  override readonly name: string = "StaleTokenError";
  readonly code = "STALE_TOKEN";
  readonly key: string;
  /** The token of the refused write. */
  readonly token: bigint;
  /** The highest token that the resource has seen. */
  readonly highest: bigint;

  /** `todo` is the next step for the caller. */
  constructor(
    key: string,
    seen: { readonly token: bigint; readonly highest: bigint; readonly todo?: string },
  ) {
    super(
      `write refused: token ${seen.token} of ${formatValue(key)} is stale, the resource has seen token ${seen.highest}` +
        (seen.todo === undefined ? "" : `; ${seen.todo}`),
    );
    this.key = key;
    this.token = seen.token;
    this.highest = seen.highest;
  }
}

/** `NO_TRANSACTION`: a guard was called outside a transaction, where it cannot protect the write. */
export class NoTransactionError extends QuorumLockError {
  override readonly name: string = "NoTransactionError";
  readonly code = "NO_TRANSACTION";

  constructor(guard: string) {
    super(
      `${guard} was called outside a transaction: it cannot protect the write. Send BEGIN on the same ` +
        `connection first (a pool may give each query another one), then the guard, the write and COMMIT`,
    );
  }
}

/** `FENCE_TABLE_MISSING`: the table for the high-water marks of a guard does not exist. `statement` creates it. */
export class FenceTableMissingError extends QuorumLockError {
  override readonly name: string = "FenceTableMissingError";
  readonly code = "FENCE_TABLE_MISSING";
  readonly table: string;
  readonly statement: string;

  constructor(table: string, statement: string, cause: unknown) {
    super(`the guard's table ${table} does not exist; run once: ${statement}`, { cause });
    this.table = table;
    this.statement = statement;
  }
}

/** `FENCE_CORRUPT`: the stored high-water mark of a key is not a token. Nothing was written. */
export class FenceCorruptError extends QuorumLockError {
  override readonly name: string = "FenceCorruptError";
  readonly code = "FENCE_CORRUPT";
  readonly key: string;

  constructor(key: string, where: string, cause?: unknown) {
    super(
      `write refused: the high-water mark of ${formatValue(key)} in ${where} is not a token: another program writes there`,
      { cause },
    );
    this.key = key;
  }
}

/** `GUARD_BLOCKED`: another transaction, perhaps of a suspended host, kept the mark of the key locked. */
export class GuardBlockedError extends QuorumLockError {
  override readonly name: string = "GuardBlockedError";
  readonly code = "GUARD_BLOCKED";
  readonly key: string;
  /** The id of the blocking connection on the database server, if the database tells. */
  readonly connection: string | undefined;

  constructor(key: string, blocker: Blocker, cause: unknown) {
    const { connection, about, todo } = blocker;
    const who =
      connection === undefined
        ? "another transaction"
        : `the transaction of connection ${connection} (${about})`;
    super(`write refused: ${who} blocks ${formatValue(key)}. Roll back; ${todo}, then try again`, { cause });
    this.key = key;
    this.connection = connection;
  }
}

/** The transaction that a guard waited for. */
export interface Blocker {
  readonly connection?: string | undefined;
  /** Its host, and how long it has been idle. */
  readonly about?: string | undefined;
  /** How to end it. */
  readonly todo: string;
}

const CLASSES: Readonly<Record<Exclude<ErrorCode, BackendErrorCode>, object>> = {
  INVALID_OPTION: InvalidOptionError,
  INVALID_KEY: InvalidKeyError,
  INVALID_CONFIG: ConfigError,
  MISSING_PACKAGE: MissingPackageError,
  SAME_BACKEND: SameBackendError,
  CONFIG_MISMATCH: ConfigMismatchError,
  LOCK_HELD: LockHeldError,
  NO_QUORUM: NoQuorumError,
  QUARANTINED: QuarantinedError,
  ABORTED: AbortedError,
  CLOSED: ClosedError,
  LEASE_LOST: LeaseLostError,
  STALE_TOKEN: StaleTokenError,
  NO_TRANSACTION: NoTransactionError,
  FENCE_TABLE_MISSING: FenceTableMissingError,
  FENCE_CORRUPT: FenceCorruptError,
  GUARD_BLOCKED: GuardBlockedError,
};

/** Undefined for a code that only a newer version has. */
function classOf(code: string): object | undefined {
  return code.startsWith("BACKEND_") ? BackendError : CLASSES[code as keyof typeof CLASSES];
}

/** Objects and URLs may hold a password, and errors are logged. */
function withoutSecret(value: unknown): unknown {
  if (typeof value === "string") return withoutPasswords(value);
  return typeof value === "object" && value !== null ? formatValue(value) : value;
}

/** The message of anything that was thrown. */
export function messageOf(error: unknown): string {
  try {
    if (error instanceof AggregateError && error.message === "")
      return error.errors.map(messageOf).join(", ");
    // Some throw a reply with a message, or an error whose message is an object.
    const { message = "" } = Object(error) as { readonly message?: unknown };
    return String(message).trim() || (error instanceof Error ? error.name : String(error));
  } catch {
    return "something that cannot be printed";
  }
}

const MAX_CAUSES = 8;
/** Keeps the cost of redacting bounded. */
const MAX_MESSAGE_LENGTH = 4_000;

/** An error followed by its chain of causes. @internal */
export function causeChainOf(error: unknown): readonly unknown[] {
  const chain = [error];
  try {
    while (chain.length <= MAX_CAUSES) {
      const { cause } = Object(chain.at(-1)) as { readonly cause?: unknown };
      if (cause === undefined || cause === null || chain.includes(cause)) break;
      chain.push(cause);
    }
  } catch {
    // A getter threw. The chain so far is still worth reporting.
  }
  return chain;
}

/** The messages of a user's error and its causes, without credentials: "fetch failed: connect ECONNREFUSED". @internal */
export function describeError(error: unknown): string {
  const text = causeChainOf(error)
    .map(messageOf)
    .reduce((described, message) => (described.includes(message) ? described : `${described}: ${message}`));
  return textWithoutPasswords(text.slice(0, MAX_MESSAGE_LENGTH));
}

/** The stack traces of a user's error and its causes, without credentials. Undefined if it has none. @internal */
export function describeStack(error: unknown): string | undefined {
  try {
    if (!(error instanceof Error)) return undefined;
    return causeChainOf(error)
      .map((each) => {
        const message = messageOf(each);
        const stack = each instanceof Error ? String(each.stack) : message;
        // An AggregateError has its details outside of its stack.
        const text = stack.includes(message) ? stack : `${message}\n${stack}`;
        return textWithoutPasswords(text.slice(0, MAX_MESSAGE_LENGTH));
      })
      .join("\nCaused by: ");
  } catch {
    // A getter threw. `describeError` still has the message.
    return undefined;
  }
}

/** A value for an error message: one short line without passwords. */
export function formatValue(value: unknown): string {
  if (typeof value === "string") {
    const text = JSON.stringify(withoutPasswords(value));
    return text.length <= 80 ? text : `${text.slice(0, 60)}…" (${value.length} characters)`;
  }
  if (typeof value === "function") return "a function";
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? "Invalid Date" : value.toISOString();
  if (Array.isArray(value)) return "an array";
  if (typeof value === "object" && value !== null)
    return "then" in value ? "a promise (await it first)" : "an object";
  return typeof value === "bigint" ? `${value}n` : String(value);
}

function attemptsText({ attempts, waitedMs }: AcquireFailureData): string {
  if (attempts === 0) {
    return waitedMs === 0 ? "" : ` (${seconds(waitedMs)} behind other waiters of this process)`;
  }
  const text = attempts === 1 ? "one attempt" : `${attempts} attempts`;
  return waitedMs < 1 ? ` (${text})` : ` (${text} in ${seconds(waitedMs)})`;
}

function voteText(vote: VoteReport): string {
  const remaining = vote.remainingMs === undefined ? "" : ` for another ${seconds(vote.remainingMs)}`;
  switch (vote.vote) {
    case "granted":
    case "held":
    case "denied":
    case "confirmed":
      return `${vote.backend} ${vote.vote}${remaining}`;
    case "quarantined":
      return `${vote.backend} in quarantine${remaining}`;
    case "no-answer":
      return `${vote.backend} was not waited for`;
    case "not-asked":
      return `${vote.backend} was not asked`;
    case "fault": {
      const { backend, error } = vote;
      const [message] = error?.message.split(CAN_RUN) ?? [];
      return `${backend} failed${message === undefined ? "" : ` (${messageWithoutBackend({ backend, message })})`}`;
    }
  }
}

function seconds(ms: number): string {
  return ms < 1000 ? `${Math.ceil(ms)} ms` : `${(ms / 1000).toFixed(1)} s`;
}
