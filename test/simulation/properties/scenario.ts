/**
 * A scenario is plain data: the servers, what the hosts call, and what goes wrong meanwhile. It always gives
 * the same history.
 */
import { DEFAULTS } from "../../../src/core/options/limits.js";

export interface Scenario {
  readonly servers: readonly ServerPlan[];
  /** The servers are set up for a membership of the first so many. Default: all. With 0, they are blank. */
  readonly setUp?: number | undefined;
  readonly steps: readonly Step[];
  /** Decides the hosts' clocks and each message's delay. Default 0. */
  readonly seed?: number | undefined;
  /** In the end, each majority of the servers is used on its own. This one goes first. Default 0. */
  readonly firstMajority?: number | undefined;
  /** The slowest ordinary hop. Default: 1, 2 or 20 for each path. */
  readonly maxHopMs?: number | undefined;
  /** A fault that strikes as the nth request of the scenario is sent, whichever host sends it. */
  readonly atRequest?: { readonly number: number; readonly fault: Fault } | undefined;
}

export interface ServerPlan {
  /** Like Redis, memcached, and PostgreSQL or etcd, in that order. */
  readonly kind: "scripted" | "compare-and-swap" | "durable";
  readonly driftPpm?: number | undefined;
}

/** One host makes one call, `afterMs` after the previous step began. */
export type Step = Call & {
  readonly host?: number | undefined;
  /** The call is made on a host of its own, which has this membership. */
  readonly wrongMembership?: WrongMembership | undefined;
  readonly afterMs?: number | undefined;
  readonly faults?: readonly TimedFault[] | undefined;
};

/**
 * The first `keeps` servers, and `adds` new ones. If that is the right membership, its `maxValidityMs`
 * differs.
 */
export interface WrongMembership {
  readonly keeps: number;
  readonly adds: number;
}

interface LockOptions {
  readonly ttlMs?: number | undefined;
  /** With 0, the call is a `tryAcquire` or a `tryWithLock`. */
  readonly waitMs?: number | undefined;
  readonly workMs?: number | undefined;
  /** Only for `acquire` and `withLock`. */
  readonly meanwhile?: readonly LeaseCall[] | undefined;
}

/**
 * A call on a lease, `afterMs` after the grant or the previous such call. It waits neither for that call nor
 * for the work.
 */
export interface LeaseCall {
  /** "abort" aborts the signal with which the lease was acquired. */
  readonly call: "extend" | "release" | "abort";
  readonly afterMs?: number | undefined;
  /** Only for "extend". */
  readonly ttlMs?: number | undefined;
  /** Strikes just before the call. */
  readonly fault?: Fault | undefined;
}

export type Call =
  | (LockOptions & {
      readonly call: "acquire";
      readonly keys: readonly string[];
      /** Halfway through the work, the lease is extended to this TTL. */
      readonly extendToMs?: number | undefined;
      /** Default: it is released. A detached lock is released by another host, after as much work again. */
      readonly ending?: "detach" | "abandon" | undefined;
    })
  | (LockOptions & {
      readonly call: "withLock";
      readonly keys: readonly string[];
      readonly twist?: "reenters" | "throws" | "times out" | "aborts the wait" | "holds" | undefined;
      /** For "holds". Default 3,000. */
      readonly holdMs?: number | undefined;
    })
  | (LockOptions & { readonly call: "withPermit" | "withRead" | "withWrite" | "runAsLeader" })
  | { readonly call: "raiseToken"; readonly key: string; readonly aheadMs: number }
  | { readonly call: "forceRelease" | "inspect"; readonly key: string }
  /** Asks again and again for `workMs`, as a status page does. */
  | { readonly call: "isLocked" | "getHolder"; readonly key: string; readonly workMs: number }
  | { readonly call: "quarantine"; readonly server: number }
  | { readonly call: "list" | "bootstrap" | "changeServers" };

/** These hit the servers, for all hosts. */
export const SERVER_FAULTS = ["crash", "data loss", "freeze"] as const;
/** These hit the network between one host and the servers. A partition delivers its messages when it ends. */
export const NETWORK_FAULTS = ["lost requests", "lost replies", "partition", "silence"] as const;
/** These hold back one direction of that network, and then deliver everything. */
export const DELAYS = ["late requests", "late replies"] as const;
/**
 * These hit the host. A drain is `close({ drainMs })`, after which the process exits. A clock jump is forward
 * by `forMs`.
 */
export const HOST_FAULTS = ["pause", "suspend", "kill", "drain", "clock jump"] as const;

export interface Fault {
  readonly fault: (typeof SERVER_FAULTS | typeof NETWORK_FAULTS | typeof DELAYS | typeof HOST_FAULTS)[number];
  /** Default 0, with which only the next request or reply is lost. */
  readonly forMs?: number | undefined;
  /** Default: all. */
  readonly servers?: readonly number[] | undefined;
  /** Only requests for this key are lost. */
  readonly key?: string | undefined;
  /** If a request sets it off, it only hits that request's server and key. */
  readonly isAimed?: boolean | undefined;
}

/** The moments of a call: it is made, it gets its lock, its work is half done, and its work is done. */
export const MOMENTS = ["call", "grant", "halfway", "end"] as const;
export type Moment = (typeof MOMENTS)[number];

/**
 * A fault is timed by the call that it disturbs. Faults at random times would nearly always miss the moments
 * that matter.
 */
export interface TimedFault extends Fault {
  readonly at: Moment;
  /** It strikes as the host sends its nth request after that moment. Default 0: at once. */
  readonly request?: number | undefined;
  /** A further delay. */
  readonly delayMs?: number | undefined;
}

export const FASTEST_CLOCK = 1 + DEFAULTS.driftPpm / 1e6;
export const PERMITS = 2;

/** A call with several keys can't have a minimum hold. */
export function minHoldMsOf(step: Step): number {
  return step.call === "withLock" && step.twist === "holds" && step.keys.length === 1
    ? (step.holdMs ?? 3_000)
    : 0;
}

/** Not the production code's, so that a bug there can't hide itself. */
export function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}
