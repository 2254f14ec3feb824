/**
 * Manages the renewal worker, a thread that extends leases while a callback blocks the event loop
 * (`worker-extender.ts`).
 *
 * The rule: a finite callback keeps its lease while it blocks, or the locker has warned beforehand that it
 * won't (`worker-warning.ts`).
 *
 * The worker starts with the first such lease, before the callback is called, because most callbacks that
 * block do so in their first tick. It loads the clients once a lease has lasted a while (`preloader.ts`), and
 * connects when a lease needs it. It sleeps while there is no lease, and stops after 10 to 20 idle minutes.
 */
import type { Worker } from "node:worker_threads";
import { outsideCaller } from "../../runtime/async-context.js";
import type { Backend, BackendData } from "../../store/backend.js";
import { describeError } from "../../errors/errors.js";
import { packageRoot } from "../../errors/package-root.js";
import type { LockerOptions } from "../../options/locker.js";
import { isEnough } from "../../protocol/quorum.js";
import type { InheritedConfig } from "../membership/view.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import { trustedTtlMs } from "../../protocol/validity.js";
import type { LockerCore } from "../core.js";
import type { Reporter } from "../report/reporter.js";
import { processSystem } from "../time/system.js";
import { helperEnvironment } from "./helper-environment.js";
import { LeaseTable, type RenewedLease, type SharedExpiry } from "./lease-table.js";
import { MIN_PROTECTED_TTL_MS, warnOfObstacle, type Obstacle } from "./worker-warning.js";
import { realTime } from "../../runtime/real-time.js";

/** Extends leases while the thread that holds them is blocked. */
export interface RenewalWorker {
  /** Warns if the worker won't be able to extend such a lease. It doesn't start the worker. */
  check?(core: LockerCore, lease: Pick<RenewedLease, "key" | "ttlMs">): void;
  /** Hands the lease to the worker. Warns and returns undefined if the worker can't extend it. */
  keep(core: LockerCore, lease: RenewedLease, validUntil: Instant): SharedExpiry | undefined;
  /** Records that the main thread is running. */
  alive(at: Instant): void;
}

/**
 * A serializable description of a locker, from which the worker builds its own. Equal descriptions share a
 * number.
 */
export interface LockerData extends InheritedConfig {
  readonly backends: readonly BackendData[];
  readonly options: Omit<LockerOptions, "backends" | "logger" | "system">;
}

/** A message from the worker about the locker with this number. */
export type WorkerReport = { readonly locker: number } &
  /** The worker needs no more files for this locker. */
  (
    | { readonly isLoaded: true }
    /**
     * What keeps it from extending the leases. Undefined if it has overcome the obstacle that it reported
     * before.
     */
    | { readonly obstacle: Obstacle | undefined }
  );

/**
 * Starting a thread costs as much as dozens of locks, so a callback that runs every few minutes must find it
 * running.
 */
const IDLE_TIMEOUT_MS = 600_000;
/**
 * A locker's description is rebuilt after this long, because a client's password can be changed at any time.
 */
const DESCRIPTION_MAX_AGE_MS = 10_000;
/**
 * The delay before a failed worker is replaced. It doubles each time, because a client may be broken for
 * good.
 */
const FIRST_REPLACEMENT_DELAY_MS = 100;

interface KnownLocker {
  /** Undefined if the worker can't open the locker. */
  readonly number: number | undefined;
  readonly describedAt: Instant;
  readonly worker: Worker | undefined;
}

class ProcessRenewalWorker implements RenewalWorker {
  readonly #lockers = new WeakMap<LockerCore, KnownLocker>();
  /** The descriptions that were sent to the worker, by their texts, in the order of their numbers. */
  readonly #sent = new Map<string, { readonly number: number; readonly data: LockerData }>();
  #table: LeaseTable | undefined;
  #worker: Worker | undefined;
  /** By description number, the locker that has handed over a lease last. */
  readonly #reporters = new Map<number, WeakRef<Reporter>>();
  /** By description number, the worker's latest report, until it has caused a warning. */
  readonly #reported = new Map<number, Obstacle | undefined>();
  /** The numbers of the descriptions whose adapters and clients the worker has loaded. */
  readonly #loaded = new Set<number>();
  readonly #checked = new WeakSet<LockerCore>();
  /** Why this process could not start the thread. It doesn't try again. */
  #startFailure: Obstacle | undefined;
  #usedAt: Instant | undefined;
  /** Set once the worker has crashed, or has failed to load something. */
  #replaceAt: Instant | undefined;
  #replacementDelayMs = FIRST_REPLACEMENT_DELAY_MS;

  check(core: LockerCore, { key, ttlMs }: Pick<RenewedLease, "key" | "ttlMs">): void {
    const trustedMs = trustedTtlMs(ttlMs, core.clockBounds);
    if (trustedMs < MIN_PROTECTED_TTL_MS) warn(core, { kind: "short-ttl", key, ttlMs: trustedMs });

    if (this.#checked.has(core)) return;
    this.#checked.add(core);
    const described = describe(core);
    const obstacle = "kind" in described ? described : this.#obstacleToLoading(described);
    if (obstacle !== undefined) warn(core, obstacle);
  }

  keep(core: LockerCore, lease: RenewedLease, validUntil: Instant): SharedExpiry | undefined {
    const now = processSystem.now();
    const table = (this.#table ??= new LeaseTable());
    // Set this before the worker starts, since it derives its clock from it.
    table.aliveAt = now;

    const locker = this.#numberOf(core, now);
    if (locker === undefined) return undefined;
    if (this.#reporters.get(locker)?.deref() !== core.reporter)
      this.#reporters.set(locker, new WeakRef(core.reporter));
    const shared = table.add(locker, lease, validUntil);
    if (shared === undefined) warn(core, { kind: "no-slot", key: lease.key });
    else this.#usedAt = now;
    return shared;
  }

  alive(at: Instant): void {
    if (this.#table !== undefined) this.#table.aliveAt = at;
    if (this.#replaceAt !== undefined && this.#replaceAt <= at) this.#replace();
  }

  #planReplacement(): void {
    this.#replaceAt ??= after(processSystem.now(), this.#replacementDelayMs);
  }

  /**
   * Suppose that `npm ci` takes the files away while the worker is loading them. The thread then ends, or
   * remembers the failed import forever. Without a new thread, the leases that are already held would stay
   * unprotected when the files are back.
   */
  #replace(): void {
    const areFilesBack = [...this.#sent.values()].some(
      ({ data }) => whyCannotRun(data.backends) === undefined,
    );
    if (!areFilesBack) return;

    this.#replacementDelayMs *= 2;
    // This interrupts the thread at once, so the table never has two workers that write to it.
    void this.#worker?.terminate();
    this.#worker = undefined;
    this.#startFailure ??= outsideCaller(() => this.#start());
  }

  #numberOf(core: LockerCore, now: Instant): number | undefined {
    const known = this.#lockers.get(core);
    if (
      known !== undefined &&
      known.worker === this.#worker &&
      elapsedMs(known.describedAt, now) < DESCRIPTION_MAX_AGE_MS
    ) {
      return known.number;
    }

    const number = this.#introduce(core);
    this.#lockers.set(core, { number, describedAt: now, worker: this.#worker });
    return number;
  }

  /**
   * Starts the worker if necessary, and describes the locker to it. Warns and returns undefined if either
   * fails.
   */
  #introduce(core: LockerCore): number | undefined {
    const described = describe(core);
    if ("kind" in described) {
      warn(core, described);
      return undefined;
    }

    const obstacle = this.#obstacleToLoading(described);
    if (obstacle !== undefined) warn(core, obstacle);
    // A running worker still gets the lease, because an install in place may bring the files back in time.
    if (obstacle !== undefined && this.#worker === undefined) return undefined;

    if (this.#worker === undefined) this.#startFailure ??= outsideCaller(() => this.#start());
    if (this.#startFailure !== undefined) {
      warn(core, this.#startFailure);
      return undefined;
    }

    return this.#send(described);
  }

  #obstacleToLoading(data: LockerData): Obstacle | undefined {
    const number = this.#worker === undefined ? undefined : this.#sent.get(textOf(data))?.number;
    if (number !== undefined && this.#loaded.has(number)) return undefined;

    const reason = whyCannotRun(data.backends);
    return reason === undefined ? undefined : { kind: "cannot-run", reason };
  }

  #send(data: LockerData): number {
    const text = textOf(data);
    const number = this.#sent.get(text)?.number ?? this.#sent.size;
    if (number === this.#sent.size) this.#worker?.postMessage(data);
    this.#sent.set(text, { number, data });
    return number;
  }

  #start(): Obstacle | undefined {
    this.#replaceAt = undefined;
    try {
      const { Worker: Thread } = process.getBuiltinModule("node:worker_threads");
      const worker = new Thread(scriptFile(), {
        workerData: this.#table?.memory,
        execArgv: [],
        env: helperEnvironment(process.env),
        name: "quorum-lock",
        // The worker's objects are few and short-lived. V8's default would reserve 10 MB more.
        resourceLimits: { maxYoungGenerationSizeMb: 2 },
      });
      worker.on("error", (error) => {
        const obstacle = { kind: "cannot-run", reason: describeError(error) } as const;
        for (const locker of this.#reporters.keys()) this.#warnAfterwards(locker, obstacle);
        if (this.#worker === worker) this.#planReplacement();
      });
      worker.on("message", (report: WorkerReport) => {
        if (this.#worker !== worker) return;
        if ("isLoaded" in report) this.#loaded.add(report.locker);
        else this.#onObstacle(report.locker, report.obstacle);
      });
      worker.once("exit", () => {
        if (this.#worker === worker) this.#worker = undefined;
      });
      worker.unref();

      // The leases in the table refer to their descriptions by number.
      if (this.#table?.size === 0) {
        this.#sent.clear();
        this.#reporters.clear();
      }
      this.#loaded.clear();
      this.#worker = worker;
      // eslint-disable-next-line unicorn/require-post-message-target-origin -- A thread has no origin.
      for (const { data } of this.#sent.values()) worker.postMessage(data);
      this.#stopWhenIdle(worker);
      return undefined;
    } catch (error) {
      return { kind: "cannot-run", reason: describeError(error) };
    }
  }

  /**
   * The reports from a block arrive together when it ends. Only the last counts, because a retry may have
   * succeeded.
   */
  #onObstacle(locker: number, obstacle: Obstacle | undefined): void {
    if (obstacle?.kind === "cannot-load") this.#planReplacement();
    this.#reported.set(locker, obstacle);
    realTime.setImmediate(() => {
      const latest = this.#reported.get(locker);
      this.#reported.delete(locker);
      if (latest !== undefined) this.#warnAfterwards(locker, latest);
    });
  }

  /**
   * For what can't be known beforehand: the worker has crashed, or a client has failed to load or to connect.
   */
  #warnAfterwards(locker: number, obstacle: Obstacle): void {
    const reporter = this.#reporters.get(locker)?.deref();
    if (reporter !== undefined) warnOfObstacle(reporter, obstacle);
  }

  #stopWhenIdle(worker: Worker): void {
    processSystem.startTimer("watch", IDLE_TIMEOUT_MS, () => {
      if (this.#worker !== worker) return;
      const isIdle =
        this.#table?.size === 0 && elapsedMs(this.#usedAt as Instant, processSystem.now()) >= IDLE_TIMEOUT_MS;
      if (!isIdle) {
        this.#stopWhenIdle(worker);
        return;
      }
      // Termination takes a moment. A lease that starts in the meantime must get a new worker.
      this.#worker = undefined;
      void worker.terminate();
    });
  }
}

/** Shared by all lockers of the process. */
export const processRenewalWorker: RenewalWorker = new ProcessRenewalWorker();

function scriptFile(): string {
  return process.getBuiltinModule("node:path").join(packageRoot(), "dist", "lib", "renewal-worker.js");
}

/**
 * Returns undefined if the client's settings can't be cloned, for instance because they contain a function.
 */
function cloneableDataOf({ asData }: Backend): BackendData | undefined {
  try {
    return structuredClone(withHiddenProperties(asData?.())) as BackendData | undefined;
  } catch {
    return undefined;
  }
}

/**
 * Clients keep secrets out of logs by making them non-enumerable, as pg does with `ssl.key`. A clone would
 * lack them.
 */
function withHiddenProperties(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withHiddenProperties);
  if (typeof value !== "object" || value === null) return value;
  const isPlain = [Object.prototype, null].includes(Object.getPrototypeOf(value) as object | null);
  if (!isPlain) return value;

  const names = Object.getOwnPropertyNames(value);
  return Object.fromEntries(names.map((name) => [name, withHiddenProperties(Reflect.get(value, name))]));
}

/** Describes the locker to the worker, or says why the worker couldn't use it. */
function describe({ resolved, membership: { quorumConfig } }: LockerCore): LockerData | Obstacle {
  const all = resolved.backends.map(cloneableDataOf);
  const backends = all.filter((data) => data !== undefined);
  if (!isEnough(quorumConfig, all, (data) => data !== undefined)) {
    const missing = resolved.backends.filter((_, index) => all[index] === undefined);
    // With a list that is too short for a quorum, there won't be a lease to protect.
    if (missing.length > 0) return { kind: "cannot-open", backends: missing.map(({ name }) => name) };
  }

  const { ttlMs, deployment, clockBounds } = resolved;
  const { maxValidityMs, clockSkewMs, restartGuard, tokenRetentionMs } = deployment;
  const { driftPpm } = clockBounds;
  const options = { ttlMs, maxValidityMs, clockSkewMs, driftPpm, restartGuard, tokenRetentionMs };
  const { membership, listMajority } = quorumConfig;
  return { backends, options, membership, listMajority };
}

/** Equal descriptions have equal texts. */
function textOf(data: LockerData): string {
  return process.getBuiltinModule("node:v8").serialize(data).toString("latin1");
}

/**
 * Checks, without loading anything, what the worker would otherwise only find out while a callback is
 * blocking.
 */
function whyCannotRun(backends: readonly BackendData[]): string | undefined {
  try {
    // `permission` only exists under Node's permission model.
    const { permission } = process as Partial<typeof process>;
    if (permission?.has("worker") === false) return "this process may not start threads";

    const script = scriptFile();
    const { resolve } = process.getBuiltinModule("node:module").createRequire(script);
    // `resolve` would remember a file that a deployment has deleted since.
    process.getBuiltinModule("node:fs").accessSync(script);
    for (const data of backends) if (data.package !== undefined) resolve(data.package);
    return undefined;
  } catch (error) {
    return describeError(error);
  }
}

/**
 * A store in this process needs no protection: while the thread is blocked, nobody else can take the lock.
 */
function warn({ resolved, reporter }: LockerCore, obstacle: Obstacle): void {
  if (resolved.backends.some(({ capabilities }) => capabilities.inProcess !== true))
    warnOfObstacle(reporter, obstacle);
}
