/**
 * The renewal worker of this process: it extends kept leases while a job blocks the event loop (`extender.ts`). It
 * starts with the first such lease, before the job is called, since most jobs that block do so in their first turn. It
 * loads clients and connects only when a lease needs it, and ends some time after the last one.
 */
import type { Worker } from "node:worker_threads";
import type { Backend, BackendData } from "../../store/backend.js";
import { describeError } from "../../errors/errors.js";
import type { LockerOptions } from "../../options/locker.js";
import type { Membership } from "../../protocol/membership.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import { processSystem } from "../time/system.js";
import { helperEnvironment } from "./helper-environment.js";
import { LeaseTable, type RenewedLease, type SharedEnd } from "./lease-table.js";

/** Extends leases while the thread that holds them is blocked. */
export interface RenewalWorker {
  /** Undefined if nobody can extend the lease. */
  keep(core: LockerCore, lease: RenewedLease, validUntil: Instant): SharedEnd | undefined;
  /** The first thread runs. */
  alive(at: Instant): void;
}

/** A locker as data, from which the renewal worker makes one of its own. Lockers with the same data have one number. */
export interface LockerData {
  readonly backends: readonly BackendData[];
  readonly options: Omit<LockerOptions, "backends" | "logger" | "system">;
  /** The servers that decide, as far as the locker knows. Those that answer may tell of later ones. */
  readonly membership: Membership | undefined;
}

const ENDS_AFTER_MS = 10_000;
/** A password may be changed in the settings of a client at any time. */
const TOLD_FOR_MS = 10_000;

interface KnownLocker {
  /** Undefined if the thread cannot open it. */
  readonly number: number | undefined;
  readonly toldAt: Instant;
  readonly worker: Worker | undefined;
}

class ProcessRenewalWorker implements RenewalWorker {
  readonly #lockers = new WeakMap<LockerCore, KnownLocker>();
  /** The data that the thread has, and their numbers. */
  readonly #told = new Map<string, number>();
  #table: LeaseTable | undefined;
  #worker: Worker | undefined;
  /** This process may start no thread, or its program is missing. */
  #isImpossible = false;
  #hasWarned = false;
  #usedAt: Instant | undefined;

  keep(core: LockerCore, lease: RenewedLease, validUntil: Instant): SharedEnd | undefined {
    if (this.#isImpossible) return undefined;
    const now = processSystem.now();
    const table = (this.#table ??= new LeaseTable());
    // Before the thread starts, which takes this for its clock.
    table.aliveAt = now;
    const locker = this.#numberOf(core, now);
    if (locker === undefined) return undefined;
    const shared = table.add(locker, lease, validUntil);
    if (shared !== undefined) this.#usedAt = now;
    return shared;
  }

  alive(at: Instant): void {
    if (this.#table !== undefined) this.#table.aliveAt = at;
  }

  #numberOf(core: LockerCore, now: Instant): number | undefined {
    const known = this.#lockers.get(core);
    if (known !== undefined && known.worker === this.#worker && elapsedMs(known.toldAt, now) < TOLD_FOR_MS) {
      return known.number;
    }
    const data = dataOf(core);
    const number = data !== undefined && this.#start(core) ? this.#tell(data) : undefined;
    this.#lockers.set(core, { number, toldAt: now, worker: this.#worker });
    return number;
  }

  #tell(data: LockerData): number {
    const { serialize } = process.getBuiltinModule("node:v8");
    const text = serialize(data).toString("latin1");
    const number = this.#told.get(text) ?? this.#told.size;
    if (number === this.#told.size) this.#worker?.postMessage(data);
    this.#told.set(text, number);
    return number;
  }

  #start(core: LockerCore): boolean {
    if (this.#worker !== undefined) return true;
    try {
      const { Worker: Thread } = process.getBuiltinModule("node:worker_threads");
      const worker = new Thread(programFile(), {
        workerData: this.#table?.memory,
        execArgv: [],
        env: helperEnvironment(process.env),
        name: "quorum-lock",
        // Its objects are few and short-lived. V8 would give them 10 MB more.
        resourceLimits: { maxYoungGenerationSizeMb: 2 },
      });
      worker.on("error", (error) => this.#warnOnce(core, describeError(error)));
      // Its only message is the reason why it could not open a client.
      worker.on("message", (reason: string) => this.#warnOnce(core, reason));
      worker.once("exit", () => {
        if (this.#worker === worker) this.#worker = undefined;
      });
      worker.unref();
      this.#told.clear();
      this.#worker = worker;
      this.#endLater(worker);
      return true;
    } catch (error) {
      // No threads are allowed or known here, or a bundle has left the program out.
      this.#isImpossible = true;
      this.#warnOnce(core, describeError(error));
      return false;
    }
  }

  #warnOnce({ reporter }: LockerCore, reason: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    reporter.alert(
      `the renewal worker cannot run (${reason.split("\n")[0]}), so a job that blocks the event loop for longer than its TTL ` +
        `will lose its lock. Keep quorum-lock and its clients out of the bundle and deploy them in node_modules ` +
        `(Next.js: serverExternalPackages and outputFileTracingIncludes), or set maxBlockMs: 0 to do without the worker`,
      "QUORUM_LOCK_RENEWAL_WORKER",
    );
  }

  #endLater(worker: Worker): void {
    processSystem.startTimer("watch", ENDS_AFTER_MS, () => {
      const isIdle =
        this.#table?.size === 0 && elapsedMs(this.#usedAt as Instant, processSystem.now()) >= ENDS_AFTER_MS;
      if (!isIdle) {
        this.#endLater(worker);
        return;
      }
      // It ends a little later, and could not extend a lease that begins meanwhile.
      if (this.#worker === worker) this.#worker = undefined;
      void worker.terminate();
    });
  }
}

/** One for all lockers. */
export const processRenewalWorker: RenewalWorker = new ProcessRenewalWorker();

/** The package finds itself by its name, also from inside of a bundle. */
function programFile(): string {
  const { createRequire } = process.getBuiltinModule("node:module");
  const { dirname, join } = process.getBuiltinModule("node:path");
  // esbuild leaves no URL in CommonJS.
  const here = (import.meta.url as string | undefined) ?? (process.argv[1] as string);
  const root = dirname(createRequire(here).resolve("quorum-lock/package.json"));
  return join(root, "dist", "bin", "renewal-worker.js");
}

/** Undefined for a client that needs a function. */
function copied({ asData }: Backend): BackendData | undefined {
  try {
    return structuredClone(asData?.());
  } catch {
    return undefined;
  }
}

/** Undefined if fewer than a quorum of its backends can be opened in another thread. */
function dataOf({ resolved, membership }: LockerCore): LockerData | undefined {
  const { ttlMs, deployment, clockBounds } = resolved;
  const { maxTtlMs, clockSkewMs, restartGuard, tokenRetentionMs } = deployment;
  const backends = resolved.backends.flatMap((backend) => copied(backend) ?? []);
  if (backends.length < membership.quorum) return undefined;
  const { driftPpm } = clockBounds;
  const options = { ttlMs, maxTtlMs, clockSkewMs, driftPpm, restartGuard, tokenRetentionMs };
  return { backends, options, membership: membership.quorumConfig.membership };
}
