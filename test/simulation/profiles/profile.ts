/** The settings of one kind of world, and the guarantees that hold in it. */
import type { Weights } from "../faults.js";
import type { Promised } from "../history.js";
import type { Adversity } from "../network.js";
import type { Sharing } from "../sharing.js";

/** One kind of world. Omitted settings are drawn from the seed. */
export interface Profile {
  /** A human-readable description. */
  readonly what: string;
  /**
   * Guarantees that don't hold here because an assumption is broken. Their violations are counted instead of
   * failing the run.
   */
  readonly notPromised: readonly Promised[];
  /** The assumption that is broken, if any. */
  readonly broken?: string;
  readonly n?: number;
  /**
   * Default: a majority, occasionally more. "larger": large enough to tolerate data loss without a
   * quarantine.
   */
  readonly quorum?: "larger" | "majority";
  readonly guard?: "off";
  /** Turns hedging off, as `fanOut: "all"` does. Default: the library's own default, which hedges. */
  readonly fanOut?: "all";
  /** Wall clocks of clients jump anywhere. */
  readonly wildClocks?: boolean;
  /** How many clients this applies to. Default: all. */
  readonly wildClients?: number;
  /** The clock of a backend jumps ahead by up to the longest TTL, once in this many reads. */
  readonly leapChance?: number;
  /** What the network does to requests of one operation. */
  readonly adversity?: Readonly<Record<string, Adversity>>;
  /** Requests outlive the death of their server, as behind a proxy or with a driver that sends them again. */
  readonly resent?: boolean;
  /** How late a reply may be before its connection is replaced. Default 300. */
  readonly connectionMs?: number;
  /** Wall clocks advance only in steps of this size, so that proposals barely differ. */
  readonly wallStepMs?: number;
  readonly clients?: number;
  /** Workers per locker. Default: one, occasionally two. */
  readonly workers?: number;
  readonly keys?: number;
  /** Wall clocks differ by up to half of this in each direction; also the locker's option. Default 20. */
  readonly clockSkewMs?: number;
  /** The option of the lockers. */
  readonly driftPpm?: number;
  /** The actual clock drift, as a multiple of the option. Default 1. */
  readonly driftFactor?: number;
  /** The actual wall clock skew, as a multiple of the option. Default 1. */
  readonly skewFactor?: number;
  readonly durationMs?: number;
  readonly faults: Weights;
  /** The mean pause between two faults in milliseconds. */
  readonly paceMs?: number;
  readonly tailMs?: number;
  /** The slowest ordinary hop. Default: 1 to 5, drawn from the seed. */
  readonly maxHopMs?: number;
  /** Each hop to the last backend takes this long instead, so that hedging defers it. */
  readonly slowHopMs?: readonly [min: number, max: number];
  /** Long faults are as frequent as short ones. */
  readonly longFaults?: boolean;
  /**
   * The fraction of worlds whose servers are already in service. Default 0.8; never with
   * {@link Profile.fromTheStart}.
   */
  readonly setUp?: number;
  /**
   * The fraction of worlds whose servers have just started, so that their first membership has a quarantine.
   */
  readonly justStarted?: number;
  /** The servers are blank, and faults begin while the first clients set them up. */
  readonly fromTheStart?: boolean;
  /** The fraction of leases that are used to the last moment of their validity. Default 0.1. */
  readonly usedUp?: number;
  /** All leases are those of `withLock`, whose callback writes even if it has lost its lease. */
  readonly blocks?: boolean;
  /** The fraction of the other leases that are kept alive. Default 0.5. */
  readonly kept?: number;
  /** The TTL of each client's leases, assigned round-robin. */
  readonly ttlMsByClient?: readonly number[];
  /** TTLs in milliseconds; the largest is also the locker's `maxValidityMs`. Default 60 to 200. */
  readonly ttlMs?: readonly [min: number, max: number];
  /**
   * Half of the locks are long: their TTL is above the locker's `maxValidityMs`, and at most this. Default:
   * none is.
   */
  readonly longTtlMs?: number;
  /**
   * The fraction of leases without renewal that are detached. Any worker may then release them, more than
   * once.
   */
  readonly detaches?: number;
  /** Only the first backend ever loses its data. */
  readonly oneVolatile?: boolean;
  /** Nothing goes wrong that could keep a live holder from confirming its long lock. */
  readonly confirms?: boolean;
  /** The option of the lockers. Default: longer than any world. */
  readonly tokenRetentionMs?: number;
  /** How often a holder extends by itself between two steps. Default 0.2. */
  readonly extends?: number;
  /** How often a holder pauses between two uses of its lease. Default: up to four times, or not at all. */
  readonly steps?: readonly number[];
  /** The longest pause of a holder between two uses of its lease. Default 10. */
  readonly stepMs?: number;
  /** The longest pause of a worker between two leases. Default 4. */
  readonly idleMs?: number;
  /** The same after it was refused. Default 180. */
  readonly refusedIdleMs?: number;
  /**
   * How often a refused worker retries the same key just as the lock or quarantine is due to expire. Default
   * 0.5.
   */
  readonly patient?: number;
  /** Replaces the longest time between a request and its duplicate. */
  readonly duplicateMs?: number;
  /** The pauses between two attempts. Default: drawn from the seed. */
  readonly retryDelayMs?: readonly [min: number, max: number];
  /**
   * "graceful": all clients stop and release, and no lock may leak. "last": a new client must then acquire
   * every key.
   */
  readonly ending: "graceful" | "last" | "none";
  /** Whether each connection delivers messages in order. Default: drawn from the seed. */
  readonly inOrder?: boolean;
  /** Whether backends call waiters, which not every store can. Default: drawn from the seed. */
  readonly calls?: boolean;
  /** The fraction of operations that a store handles on its fast path. Default: drawn from the seed. */
  readonly plain?: number;
  /**
   * The backends are stores of different kinds: with coarse clocks and fine ones, durable or not, calling or
   * not.
   */
  readonly mixed?: boolean;
  /**
   * Three backends like Redis, memcached and etcd: while all are healthy, waiters only use the first one's
   * queue.
   */
  readonly oneQueue?: boolean;
  /**
   * All backends keep their data in a restart. A client that has only one of them then counts late votes.
   */
  readonly durable?: boolean;
  /** Nothing goes wrong that could cost a waiter its turn, so that turns are judged. */
  readonly calm?: boolean;
  /** The last backend is down, or stopped, from when workers begin until the faults end. */
  readonly absent?: boolean;
  /** How long a key may stay free while a client waits for it, in milliseconds. Default: not checked. */
  readonly maxIdleMs?: number;
  /** How long workers wait. Default: up to 80 ms, now and then up to 400. */
  readonly waitMs?: readonly [min: number, max: number];
  /** Workers lock several keys at once, and some of them again inside of their jobs. */
  readonly several?: boolean;
  /**
   * The memberships of clients and operators, as backend indexes. The servers are set up for the first
   * client's membership, and operators change that.
   */
  readonly memberships?: readonly (readonly number[])[];
  /** Clients use this kind of lock, and do nothing else. */
  readonly sharing?: Sharing;
  /** How long a client may wait while there is room, in milliseconds. Default: not checked. */
  readonly maxRoomMs?: number;
}
