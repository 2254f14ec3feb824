/**
 * The contract of every adapter. A backend is one independent store that votes; an adapter makes one from a
 * user's client. What a store must do is in `store/store.ts`. The locker uses it through one session,
 * which is the same for every store.
 */
import type { Store } from "./store.js";
import type { MembershipUpdateResult, MembershipUpdate } from "../protocol/metadata.js";
import type { JobCopy, JobUpdate } from "../protocol/job-copy.js";
import type { JobRecord } from "../protocol/job-record.js";
import type {
  AcquireRequest,
  HealthCheck,
  ExtendRequest,
  ListPage,
  ListRequest,
  PageRequest,
  ReleaseReply,
  Ticket,
} from "./replies.js";

export type * from "./replies.js";

/** The way a locker treats a backend that may have lost its memory. See `docs/guarantees.md`. */
export type RestartGuard = "auto" | "strict" | "off";

/** The settings of a client. A backend refuses clients with another `maxTtlMs` or another kind of memory. */
export interface Deployment {
  /** The number of backends that a client names. */
  readonly backends: number;
  /** The number of votes that decide, for a set that this client begins. */
  readonly quorum: number;
  /** The longest TTL that any client may ask for, in milliseconds. */
  readonly maxTtlMs: number;
  /** The largest difference between any two wall clocks of the deployment, in milliseconds. */
  readonly clockSkewMs: number;
  /** The quarantine of a backend with a new memory, in milliseconds by its own clock. */
  readonly quarantineMs: number;
  /** The life of a key's counter after its last use, in milliseconds. */
  readonly tokenRetentionMs: number;
  readonly restartGuard: RestartGuard;
}

/** The abilities and limits of a backend, as data for the protocol, the conformance list and the docs. */
export interface Capabilities {
  /** A lock may end this early by the backend's own clock, in milliseconds. */
  readonly earlyByMs: number;
  /** A lock may end this late by the backend's own clock, in milliseconds. */
  readonly lateByMs: number;
  /** The clock that ends a lock: one that may be set, or one that only runs. */
  readonly expiryClock: "wall" | "monotonic";
  /**
   * True when another machine than the one that wrote a lock may judge its end by its own wall clock: an
   * agent on each host, a new primary. The locker then asks for locks that last `clockSkewMs` longer. Default
   * false.
   */
  readonly severalClocks?: boolean | undefined;
  /** True when a plain restart keeps what was acknowledged. */
  readonly durable: boolean;
  /**
   * A restart of one of its machines may stop it for this long, in milliseconds, until the others have a new
   * leader. Where it is needed for the quorum, the default `ttlMs` is twice as long. Default 0.
   */
  readonly failoverMs?: number | undefined;
  /**
   * True when {@link BackendSession.quarantine} rewrites every record, so that its duration grows with the number
   * of keys. The store must then bound each of its requests itself. Default false.
   */
  readonly quarantineRewritesKeys?: boolean | undefined;
  /** True when {@link BackendSession.list} works. */
  readonly lists: boolean;
  /** True when the backend wakes waiters; see {@link BackendSession.watch}. Default false. */
  readonly wakes?: boolean | undefined;
  /** True for `noop()` alone: it excludes nobody, so it must be the only backend. Default false. */
  readonly grantsEverything?: boolean | undefined;
  /** True for a store that cannot keep the set of servers, so it must be the only backend. Default false. */
  readonly decidesAlone?: boolean | undefined;
  /** Round trips of an acquire of a free key, on a connection that is in use. */
  readonly acquireRoundTrips: number;
}

/** The server that answered. The same object as long as nothing changes, which makes it cheap to compare. */
export interface BackendIdentity {
  /** Names the server process or the store. Two backends with the same id are one server. */
  readonly serverId: string;
  /** Names the memory. Another incarnation may have forgotten locks. */
  readonly incarnation: string;
  /**
   * The set of servers that decide, as {@link BackendSession.endQuarantine}, {@link BackendSession.installMembership} or {@link
   * BackendSession.updateMembership} stored it; undefined before.
   */
  readonly membership?: string | undefined;
  /** The next set, which a command has noted. Nobody goes by it yet. */
  readonly pending?: string | undefined;
}

/** The answer to an order of a command that changes the set of servers. */
export interface MembershipUpdateReply {
  readonly result: MembershipUpdateResult;
  /** The set that the backend stores, and the next one if a command has noted it. */
  readonly membership: string | undefined;
  readonly pending: string | undefined;
  /** The highest token of any command. */
  readonly ballot: bigint;
}

/** The backend does not vote, since it may have forgotten locks that are still in use. */
export interface Quarantined {
  readonly kind: "quarantined";
  readonly remainingMs: number;
  /** The answer to an acquire, if another owner has the key: the rest of that lock. */
  readonly lockedMs?: number | undefined;
  readonly identity: BackendIdentity;
}

/** A live lock of the same owner is granted again with the same fence, and nothing changes. */
export type AcquireReply =
  | { readonly kind: "granted"; readonly fence: bigint; readonly identity: BackendIdentity }
  | {
      readonly kind: "held";
      readonly remainingMs: number | undefined;
      /** The key is free, but reserved for another waiter. */
      readonly reserved?: true;
      readonly identity: BackendIdentity;
    }
  | Quarantined;

/** The end of a lock never moves back. "not-owner": there was no live lock of this owner, and none was made. */
export type ExtendReply =
  | { readonly kind: "extended" | "recreated" | "not-owner"; readonly identity: BackendIdentity }
  | Quarantined;

/** One backend's record of one key. */
export interface KeyRecord {
  /**
   * The live lock, if there is one. It ends at most {@link Capabilities.earlyByMs} before `remainingMs` has
   * passed by the backend's clock.
   */
  readonly lock: { readonly owner: string; readonly fence: bigint; readonly remainingMs: number } | undefined;
  /** The counter; 0 when there is none. */
  readonly counter: bigint;
  /** The time until the counter is forgotten, in milliseconds. Left out by a store that shows no clock. */
  readonly counterLeftMs?: number | undefined;
  /** The wait queue. Left out when nobody waits, and by a backend that wakes nobody. */
  readonly waiting?: Waiting | undefined;
}

/** Those who stand in the wait queue of a key. */
export interface Waiting {
  /** One ticket for each locker, however many callers wait there. */
  readonly tickets: number;
  /** The start of the longest wait, in microseconds of hybrid time. */
  readonly since: bigint;
}

/** A backend in service votes, a quarantined one does not. */
export type StatusReply = { readonly kind: "in-service"; readonly identity: BackendIdentity } | Quarantined;

/** "unused": the backend has no metadata record. It was never used for locks, or it lost everything. */
export type PeekReply = StatusReply | { readonly kind: "unused" };

/**
 * A store in use by one locker. Every operation is one atomic step on the store. Acquire and extend compare its
 * metadata record first. Every method rejects with a `BackendError` when the backend did not answer
 * or refused to act. The effect of a rejected operation is unknown: it may still be executed. Methods may be
 * called at the same time, in any number, and never wait for each other. The locker limits them.
 */
export interface BackendSession {
  acquire(request: AcquireRequest): Promise<AcquireReply>;
  extend(request: ExtendRequest): Promise<ExtendReply>;
  /**
   * Releases a lock. `ticket` belongs to a lost attempt whose wait goes on. If this frees a lock, the ticket
   * enters the wait queue before the backend chooses the next waiter. A backend that wakes nobody ignores it.
   */
  release(key: string, owner: string, ticket?: Ticket): Promise<ReleaseReply>;
  /** Deletes the lock whoever owns it, and keeps the counter. Resolves to true when there was a lock. */
  forceRelease(key: string): Promise<boolean>;
  inspect(key: string): Promise<KeyRecord>;
  /** Lists keys with a live lock. Rejects with `BACKEND_UNSUPPORTED` unless {@link Capabilities.lists}. */
  list(request: ListRequest): Promise<ListPage>;
  /** Raises the counter of a key to at least `ballot`; it never shrinks. Resolves to the counter. */
  raiseCounter(key: string, token: bigint): Promise<bigint>;
  /** Reads this backend's copy of a job record. Writes a missing metadata record, which dates a data loss. */
  readJob(name: string): Promise<JobCopy>;
  /** The same without writing anything. The copy cannot prove that a run has not started. */
  peekJob(name: string): Promise<JobCopy>;
  /** Merges an update into this backend's copy of a job record, and resolves to the result. */
  mergeJob(name: string, update: JobUpdate): Promise<JobRecord>;
  /** Lists the names of all job records. Rejects with `BACKEND_UNSUPPORTED` if the store cannot. */
  listJobs(request: PageRequest): Promise<ListPage>;
  /** Tells whether the backend votes. Like every use it writes a missing metadata record. */
  status(): Promise<StatusReply>;
  /** The same for people who only look: changes nothing, and makes no metadata record, table or folder. */
  peek(): Promise<PeekReply>;
  /**
   * Puts a quarantined backend into service in `inMs` milliseconds (default 0), if its incarnation is still
   * this one and its quarantine does not end before. `members` tells the set of servers, in a text without
   * blanks. A backend that has one keeps it. Resolves to the state after that.
   */
  endQuarantine(
    incarnation: string,
    how?: { readonly membership?: string | undefined; readonly inMs?: number },
  ): Promise<StatusReply>;
  /**
   * Tells a backend the set of servers, if its incarnation is still this one. It stores the first set that it is
   * told, and later versions of it. Resolves to the state after that.
   */
  installMembership(incarnation: string, membership: string): Promise<StatusReply>;
  /** Has the backend store what a command decided; see `protocol/reconfiguration.ts`. */
  updateMembership(order: MembershipUpdate): Promise<MembershipUpdateReply>;
  /**
   * Resolves to true when no restart brings back older data than that of the first call, to false while the backend
   * writes it to disk. Rejects with the reason where that is impossible. Missing where a restart never does.
   */
  save?(): Promise<boolean>;
  /**
   * Begins a quarantine as if the memory were new: after a restore from a backup, which no backend
   * notices by itself. Locks and counters stay. Replaces a metadata record with other settings. Rejects with
   * `BACKEND_UNSUPPORTED` when the backend has no metadata record, or under `restartGuard: "off"`.
   */
  quarantine(): Promise<Quarantined>;
  /** Asks the server for its version, role, durability, eviction, access and clock. Changes nothing. */
  checkHealth(): Promise<HealthCheck>;
  /**
   * Listens to wake-ups; missing when the backend wakes nobody. A backend that frees a lock reserves the key
   * for the first ticket in the wait queue, for a short time, and wakes its waiter (`inMs` is 0). It tells
   * the second waiter to try after the reservation, in case the first is gone. Everybody else is told "held"
   * meanwhile. Wake-ups may be lost. Returns a function that stops listening.
   */
  watch?(listener: (ticket: string, inMs: number) => void): () => void;
  /**
   * Takes a ticket out of the wait queue, and gives up its reservation. Missing when the backend wakes nobody.
   */
  leave?(key: string, ticket: string): Promise<void>;
  /** Closes what the adapter opened itself; never the caller's client. */
  close(): Promise<void>;
}

/** See {@link Backend.asData}. */
export interface BackendData {
  /** The client. */
  readonly kind: string;
  /** Its settings. */
  readonly client: unknown;
  /** The options of the adapter. */
  readonly options: object;
}

/** One independent store that votes. An adapter's factory makes it, and each locker that uses it opens it. */
export interface Backend {
  /** The name of the adapter, such as "redis". */
  readonly kind: string;
  /** The name in messages and logs; unique in a locker. */
  readonly name: string;
  /** Where the server is, whatever the user calls it. Default: the name. */
  readonly address?: string | undefined;
  readonly capabilities: Capabilities;
  /** The user's client or store. Two backends of one locker never share one. */
  readonly client: object;
  /**
   * The backend as data, so that another thread can open it with a client of its own (`config/reopen.ts`). Data with a
   * function, such as one for the password, cannot be copied. Without this method no other thread extends its locks.
   */
  readonly asData?: (() => BackendData) | undefined;
  /** True for the host-local SQLite file that is used when no backend is configured. @internal */
  readonly isFallback?: boolean | undefined;
  /** Does not wait; the first requests connect. Throws when it cannot serve the deployment. */
  open(deployment: Deployment): Store<unknown>;
}
