/**
 * What all calls of one locker share: its settings, its servers, its leases and its queues.
 *
 * The folders of `locker/` are layers, and the members below follow them from the bottom up. A file may use
 * those of its own folder and of the folders below it, which the linter checks.
 */
import type { LocalLease } from "../errors/errors.js";
import type { ResolvedOptions } from "../options/locker.js";
import { lateVoteMs, maxAttemptMs, timeLimitMs } from "../protocol/deadlines.js";
import type { System } from "../protocol/time.js";
import { trustedTtlMs, type ClockBounds } from "../protocol/validity.js";
import { TRY_MS } from "../tuning/constants.js";
import type { Endpoint } from "./endpoint/endpoint.js";
import { Drain } from "./lease/drain.js";
import { FairnessPause } from "./lease/fairness-pause.js";
import { HeldLeases } from "./lease/held-leases.js";
import { Holders } from "./query/holders.js";
import { ReadQueue } from "./query/read-queue.js";
import { Reporter } from "./report/reporter.js";
import type { Warning } from "./report/warning.js";
import { Servers } from "./servers/servers.js";
import { createInterruption, type InterruptionSource } from "./time/interruption.js";
import { Hedging } from "./vote/hedging.js";
import { Orphans } from "./vote/orphans.js";
import { AbortForecast } from "./wait/abort-forecast.js";
import { AttemptQueue } from "./wait/attempt-queue.js";
import { LocalQueue } from "./wait/local-queue.js";
import { WaitQueue } from "./wait/wait-queue.js";

/** The process in which a locker runs. */
interface Surroundings {
  readonly system: System;
  readonly isOnTerminal?: boolean | undefined;
  /** Receives warnings if there is neither a listener nor a logger. */
  readonly warnProcess?: ((warning: Warning) => void) | undefined;
}

/** How the public methods follow the calls. A context that only reads the servers has none. */
export interface CallHooks {
  onGrant(): void;
  /** Called whenever an attempt finds its key held. */
  onRefusal(): void;
  onLease(): void;
  /** The lease on the key that an enclosing call could lend to the current one. */
  enclosingLease(key: string): LocalLease | undefined;
}

export class LockerContext {
  // The options, and the limits that follow from them

  readonly resolved: ResolvedOptions;
  readonly quorum: number;
  readonly clockBounds: ClockBounds;
  /**
   * The longest time that an attempt may take from its first request to its win, unless `lateVoteMs` is
   * longer.
   */
  readonly maxAttemptMs: number;
  /** For how long a try repeats attempts that bring no clear answer. */
  readonly tryMs: number;
  hooks: CallHooks | undefined;

  // time/

  /** Clocks, timers and randomness. */
  readonly system: System;
  readonly closing: InterruptionSource = createInterruption();
  /** Fires when the locker stops starting leaders, which is before `closing` or at the same time. */
  readonly draining: InterruptionSource = createInterruption();

  // report/

  readonly reporter: Reporter;
  /** True if a person is probably watching this process. */
  readonly isOnTerminal: boolean;

  // endpoint/

  readonly endpoints: readonly Endpoint[];

  // servers/

  readonly servers: Servers;

  // vote/

  readonly hedging: Hedging;
  readonly orphans: Orphans;

  // query/

  readonly readQueue: ReadQueue;
  readonly holders: Holders;

  // lease/

  readonly drain: Drain = new Drain(this.draining, this.closing);
  readonly heldLeases: HeldLeases;
  readonly fairnessPause: FairnessPause;

  // wait/

  readonly localQueue: LocalQueue;
  readonly attemptQueue: AttemptQueue;
  readonly waitQueue: WaitQueue;
  readonly abortForecast: AbortForecast;

  /** Opens the backends. A part that gets `this` may only use the members that were set before it. */
  constructor(resolved: ResolvedOptions, { system, isOnTerminal = false, warnProcess }: Surroundings) {
    const { list: membership, maxValidityMs } = resolved.deployment;
    this.resolved = resolved;
    this.quorum = membership.quorum;
    this.clockBounds = resolved.clockBounds;
    this.maxAttemptMs = maxAttemptMs(maxValidityMs);
    this.tryMs = Math.min(TRY_MS, maxValidityMs / 2);
    this.system = system;
    this.reporter = new Reporter(resolved.logger, system, warnProcess);
    this.isOnTerminal = isOnTerminal;

    this.servers = new Servers(this);
    this.endpoints = this.servers.endpoints;
    this.hedging = new Hedging(this);
    this.orphans = new Orphans(this.endpoints);
    this.readQueue = new ReadQueue(this);
    this.holders = new Holders(this);

    // A reservation on A doesn't stop a host that can win with B and C.
    const canBypassQueues = (): boolean => this.servers.areEnough((each) => each.lacksWaitQueue);
    this.heldLeases = new HeldLeases(this);
    this.fairnessPause = new FairnessPause(system, canBypassQueues);

    this.localQueue = new LocalQueue(system);
    this.attemptQueue = new AttemptQueue(system, this.servers);
    this.waitQueue = new WaitQueue(this);
    this.abortForecast = new AbortForecast(system);
  }

  /** See `protocol/deadlines.ts`. */
  timeLimitMs(ttlMs: number): number {
    return timeLimitMs(this.resolved.backends, trustedTtlMs(ttlMs, this.clockBounds));
  }

  /** See `protocol/deadlines.ts`. */
  lateVoteMs(ttlMs: number, isRenewed: boolean): number {
    return lateVoteMs(this.resolved.backends, { ttlMs: trustedTtlMs(ttlMs, this.clockBounds), isRenewed });
  }
}
