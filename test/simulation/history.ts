/** What happened in one simulated world, by true time. The checkers read nothing else. */
import type { Instant } from "../../src/core/protocol/time.js";
import type { Sharing } from "./sharing.js";

/** The protocol's assumptions that hold in a world. They determine which guarantees apply. */
interface Assumptions {
  /** No backend lost its data, so tokens are ordered whatever the clocks do. */
  readonly noDataLoss: boolean;
  /** The wall clocks of backends agree within clockSkewMs, which bounds the proposals of clients. */
  readonly wallClocksAgree: boolean;
  /** Locks expire by clocks within the drift bound, not at arbitrary moments. */
  readonly expiryByClock: boolean;
  /** No operator moves the deployment to other servers, which leaves a dead holder's lock behind. */
  readonly sameServers: boolean;
  /** Nothing goes wrong that could cost a waiter its turn. */
  readonly calm: boolean;
}

/** One expiry time of a lease, and when it was set. */
export interface EndRecord {
  readonly setAtMs: number;
  /** By the clock of its holder. */
  readonly validUntil: Instant;
  /** When the extension that set it started, in true time; undefined for the initial expiry. */
  readonly sentAtMs?: number | undefined;
  /** It was set after the previous expiry had passed, although the process had been running throughout. */
  readonly behindOldEnd?: boolean;
}

/** One lease, from the moment at which its process has it. */
export interface LeaseRecord {
  readonly id: number;
  readonly client: string;
  readonly key: string;
  readonly owner: string;
  readonly token: number;
  readonly wonAtMs: number;
  /** When the attempt that won it began. */
  readonly attemptAtMs: number;
  /** Its expiry times, oldest first. */
  readonly ends: EndRecord[];
  /** Reads the holder's lease clock at a point of true time. */
  readonly probe: (trueMs: number) => Instant;
  /** When its process released it, lost it, or died. */
  overAtMs: number;
}

/**
 * A long or detached lock that isn't kept alive, and so must last for exactly its TTL unless it is released.
 */
export interface LongLockRecord {
  readonly lease: LeaseRecord;
  readonly ttlMs: number;
  /** The TTL began between these two points of true time. */
  readonly askedAtMs: number;
  readonly grantedAtMs: number;
  /** Its holder has seen the lease end, and nothing kept it from confirming the lock until then. */
  hasRunOut: boolean;
  /** It was detached while all backends responded, and only a minority can lose it. */
  readonly survivesDataLoss?: boolean;
  /** When a client first called `releaseDetached`. */
  releasedAtMs?: number;
}

/** A write that reached the resource, and whether the guard let it pass. */
export interface WriteRecord {
  readonly atMs: number;
  readonly lease: LeaseRecord;
  readonly accepted: boolean;
}

/** The signal of a lease aborted because it expired, in a process that had not been disturbed. */
export interface LossRecord {
  readonly atMs: number;
  readonly lease: LeaseRecord;
  /** How much validity was left at that moment, by the clock of the holder; negative when it was too late. */
  readonly remainingMs: number;
}

/** A lease reported that it was held after its validity had ended. */
export interface OverstatedRecord {
  readonly atMs: number;
  readonly lease: LeaseRecord;
  /** The remaining time that it reported. */
  readonly remainingMs: number;
}

/** The final attempt to acquire a free lock, made when only a minority of backends is still faulty. */
export interface LastAcquireRecord {
  readonly key: string;
  readonly waitedMs: number;
  readonly boundMs: number;
  /** Undefined when it got the lock. */
  readonly error: string | undefined;
}

/** A call failed because its key was held, and not by its own process. */
export interface RefusalRecord {
  readonly client: string;
  readonly key: string;
  readonly atMs: number;
  /** How many backends its error lists as having granted or refused. */
  readonly replies: number;
  /** The smallest quorum that its client may have had. */
  readonly quorum: number;
}

/** An operator deleted a lock everywhere. */
export interface ForcedRecord {
  readonly key: string;
  /** When the operator issued the command. */
  readonly atMs: number;
  /** When the last backend had done it; undefined while one has not. */
  doneAtMs: number | undefined;
}

/** One job that got several keys at once. */
export interface CallRecord {
  readonly id: number;
  /** The job in which the call is nested. */
  readonly outer: CallRecord | undefined;
  readonly client: string;
  readonly leases: readonly LeaseRecord[];
  readonly beganAtMs: number;
  /** Infinity while the job runs, or if its process died. */
  endedAtMs: number;
  /** The keys that were lost when it began, in a process that was never disturbed. */
  readonly lost: readonly string[];
  /** Why there was no job, in a world in which nothing goes wrong. */
  refusal: string | undefined;
}

/** One client that holds a permit, leads, reads or writes, from the moment at which its job begins. */
export interface HoldRecord extends Pick<LeaseRecord, "client" | "ends" | "probe" | "overAtMs"> {
  /** False for a reader, which may share with others. */
  readonly writes: boolean;
}

/** One client that wants to hold. */
export interface WaitRecord {
  readonly client: string;
  readonly writes: boolean;
  readonly fromMs: number;
  /** When its job began, or its wait ended without one. */
  endedAtMs: number;
}

/** An operation on the wait queue of a key, in the order in which the backend executed it. */
export type QueueRecord = {
  readonly atMs: number;
  /** The event of the world in which the backend did it. */
  readonly event: number;
  /** The backend's incarnation. A new incarnation starts with empty queues. */
  readonly incarnation: string;
} & (
  | {
      readonly kind: "asked";
      readonly key: string;
      /** The connection and ticket; undefined for a client that isn't queued. */
      readonly who: string | undefined;
      readonly since: bigint;
      readonly waitsMs: number;
      /** "reserved": refused because the key is reserved for another waiter. */
      readonly answer: "granted" | "held" | "reserved";
      readonly remainingMs: number;
    }
  /** The lock was released, by its holder or by an operator. */
  | {
      readonly kind: "freed";
      readonly key: string;
      /** If a client read the record before writing it, the reservation counts from that read. */
      readonly readAtMs?: number;
      /** The ticket sent with the release, which is queued before the next waiter is called. */
      readonly back?: { readonly who: string; readonly since: bigint; readonly waitsMs: number };
    }
  | { readonly kind: "left"; readonly key: string; readonly who: string }
  /** A client created a lock by swapping the record. An extension leaves its ticket in the queue. */
  | {
      readonly kind: "created";
      readonly key: string;
      readonly who: string;
      readonly stands: boolean;
      /** By its holder's extension. */
      readonly isRestored: boolean;
    }
  | { readonly kind: "called"; readonly who: string; readonly inMs: number }
);

/** One waiter that was queued on backends. */
export interface WaiterRecord {
  /** Its locker and ticket. */
  readonly name: string;
  readonly key: string;
  readonly since: bigint;
  /** When its first attempt with a ticket began. */
  readonly askedAtMs: number;
  /** When it joined the queue, by backend incarnation. */
  readonly stoodAtMs: Map<string, number>;
  /** The owners of its attempts. */
  readonly owners: string[];
  /** When it left the queues, whether or not it won. */
  goneAtMs: number;
}

/** A waiter heard that its turn had come, in a process that was not disturbed from then on until it tried. */
export interface WakeRecord {
  readonly waiter: string;
  readonly calledAtMs: number;
  /** When it tried or gave up; or the end of the world. */
  readonly triedAtMs: number;
}

/** The bounds within which the wait queues of a world can be checked. */
interface QueueBounds {
  readonly driftPpm: number;
  /** The resolution of the coarsest backend clock. */
  readonly grainMs: number;
  /** The longest that an attempt may take. */
  readonly attemptMs: number;
  /** The number of backends that call waiters. */
  readonly backends: number;
  /** How long a key may stay free while a client waits for it; undefined if this isn't checked. */
  readonly maxIdleMs: number | undefined;
  /** When the world's faults ended. Wait queues are checked only up to this time. */
  readonly endedAtMs: number;
}

/** One world's history. */
export interface History {
  readonly seed: number;
  readonly assumptions: Assumptions;
  readonly queueBounds: QueueBounds;
  readonly queue: readonly QueueRecord[];
  readonly waiters: readonly WaiterRecord[];
  readonly wakes: readonly WakeRecord[];
  readonly leases: readonly LeaseRecord[];
  readonly longLocks: readonly LongLockRecord[];
  readonly writes: readonly WriteRecord[];
  readonly losses: readonly LossRecord[];
  /** Leases whose validity ended long ago, in a process that had not been disturbed, without a signal. */
  readonly silentLosses: readonly LeaseRecord[];
  readonly overstated: readonly OverstatedRecord[];
  readonly refusals: readonly RefusalRecord[];
  readonly forced: readonly ForcedRecord[];
  readonly calls: readonly CallRecord[];
  /** Undefined where clients use plain locks. */
  readonly sharing: Sharing | undefined;
  readonly holds: readonly HoldRecord[];
  readonly waits: readonly WaitRecord[];
  /** How long a client may wait while there is room, in milliseconds; undefined if this isn't checked. */
  readonly maxRoomMs: number | undefined;
  /** When a backend last granted an acquire, late ones and duplicates included, by its owner. */
  readonly grants: ReadonlyMap<string, number>;
  readonly lastAcquires: readonly LastAcquireRecord[];
  /** What leaked after all clients had closed, one sentence each. */
  readonly leaks: readonly string[];
}

/** The guarantees, which `docs/internals/assumptions.md` describes in full. */
export type Promised =
  | "exclusion"
  | "order"
  | "uniqueness"
  | "stale writes"
  | "no resurrection"
  | "loss signal"
  | "duration"
  | "progress"
  | "true refusals"
  | "wait queue"
  | "sharing"
  | "no leaks";

/** What a checker found, in one sentence. */
export interface Violation {
  readonly checker: CheckerName;
  readonly promise: Promised;
  readonly what: string;
}

/** The expiry of a lease as of a point of true time; undefined before it was won. */
function endAt(lease: Pick<LeaseRecord, "ends">, trueMs: number): Instant | undefined {
  return lease.ends.findLast(({ setAtMs }) => setAtMs <= trueMs)?.validUntil;
}

/** Whether its process may use the lease at a point of true time. */
export function isValidAt(lease: Pick<LeaseRecord, "ends" | "probe" | "overAtMs">, trueMs: number): boolean {
  const end = endAt(lease, trueMs);
  return end !== undefined && trueMs < lease.overAtMs && lease.probe(trueMs) < end;
}

/**
 * Whether the lease is valid and not revoked. A holder doesn't learn of a revocation at once, so its own view
 * no longer counts.
 */
export function isHeldAt(history: Pick<History, "forced">, lease: LeaseRecord, trueMs: number): boolean {
  if (!isValidAt(lease, trueMs)) return false;
  return !history.forced.some(
    ({ key, atMs, doneAtMs }) =>
      key === lease.key && atMs <= trueMs && (doneAtMs === undefined || doneAtMs >= lease.attemptAtMs),
  );
}

/** Describes a lease. */
export function leaseText({ id, client, token, wonAtMs }: LeaseRecord): string {
  return `lease ${id} of ${client} with token ${token}, won at ${wonAtMs.toFixed(3)} ms`;
}

/**
 * The keys of `CHECKERS`. Mutants name the checkers that must find them, so a violation must carry the same
 * name.
 */
export type CheckerName =
  | "exclusion"
  | "tokens"
  | "stale writes"
  | "resurrection"
  | "loss signal"
  | "duration"
  | "liveness"
  | "refusals"
  | "leaks"
  | "queue"
  | "waking"
  | "turns"
  | "standstill"
  | "calls"
  | "sharing";
