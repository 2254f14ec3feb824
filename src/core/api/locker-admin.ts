/**
 * Implements `locker.admin`: validates the arguments of each call, and hands it to the part that does the
 * work.
 */
import type { Admin } from "../admin/admin.js";
import { bootstrapAll, type BootstrapOptions, type BootstrapReport } from "../admin/bootstrap.js";
import { CHANGE_KEY, changeServers } from "../admin/change-servers.js";
import {
  longLocksAtRisk,
  planServerChange,
  planSteps,
  type ServerList,
  type ChangeServersOptions,
  type ServerChangePlan,
} from "../admin/server-change-plan.js";
import { rejectLongLocks } from "../admin/long-locks.js";
import { checkAllBackends, type BackendHealth, type HealthOptions } from "../admin/check-health.js";
import { inspectLock, type LockReport } from "../admin/inspect-lock.js";
import { listKeys, type KeyListing } from "../admin/list.js";
import {
  forceReleaseEverywhere,
  raiseEverywhere,
  quarantineBackend,
  type ForceReleaseReport,
  type RaiseTokenReport,
  type QuarantineReport,
} from "../admin/repair.js";
import { checkKey } from "../options/keys.js";
import type { QuestionQueue } from "../locker/query/question-queue.js";
import type { Lease } from "../locker/lease.js";
import {
  resolveList,
  resolveQuestion,
  type AcquireOptions,
  type ListOptions,
  type AbortOptions,
} from "../options/calls.js";
import { checkToken } from "../options/checks.js";
import type { LockerCore } from "../locker/core.js";

/** Long enough for the lock of a killed `change-servers` command to expire. */
const CHANGE_WAIT_MS = 60_000;

/** What the operator's methods need from the rest of their locker. */
interface OwnLocker {
  readonly acquire: (key: string, options: AcquireOptions) => Promise<Lease>;
  readonly questions: QuestionQueue;
}

export class LockerAdmin implements Admin {
  readonly #core: LockerCore;
  readonly #locker: OwnLocker;
  #serverChanges = 0;

  constructor(core: LockerCore, locker: OwnLocker) {
    this.#core = core;
    this.#locker = locker;
  }

  /**
   * True while `changeServers` is taking its lock. The list of backends then differs from the membership on
   * purpose.
   */
  get isLockingForChange(): boolean {
    return this.#serverChanges > 0;
  }

  async bootstrap(options?: BootstrapOptions): Promise<BootstrapReport> {
    const report = await bootstrapAll(this.#core, options);
    for (const backend of report.initialized)
      this.#core.reporter.emit("backendBootstrapped", () => ({ backend }));
    return report;
  }

  async inspect(key: string, options: AbortOptions = {}): Promise<LockReport> {
    const asker = { key: checkKey(key), signal: resolveQuestion("inspect", options) };
    return inspectLock(this.#core, this.#locker.questions, asker);
  }

  list(options: ListOptions = {}): KeyListing {
    return listKeys(this.#core, this.#locker.questions, resolveList(options));
  }

  async forceRelease(key: string): Promise<ForceReleaseReport> {
    return forceReleaseEverywhere(this.#core, checkKey(key));
  }

  async raiseToken(key: string, token: number | bigint | string): Promise<RaiseTokenReport> {
    const checked = { key: checkKey(key), token: checkToken("raiseToken(token)", token) };
    return raiseEverywhere(this.#core, checked);
  }

  async quarantine(backend: string): Promise<QuarantineReport> {
    return quarantineBackend(this.#core, backend);
  }

  async changeServers(options: ChangeServersOptions = {}): Promise<ServerList> {
    try {
      return await this.#changeServers(options);
    } catch (error) {
      this.#core.reporter.warnIfBug(error);
      throw error;
    }
  }

  async #changeServers(options: ChangeServersOptions): Promise<ServerList> {
    const plan = await planSteps(this.#core, options);
    const atRisk = options.mayFreeLongLocks === true ? undefined : await longLocksAtRisk(this.#core, plan);
    if (atRisk !== undefined) rejectLongLocks(atRisk);
    if (atRisk?.complete === false) options.onProgress?.({ state: "unlisted", servers: [], quorum: 0 });

    // Commands exclude each other with an ordinary lock. That only avoids wasted work, because the servers
    // also compare ballots. So losing the lock does no harm, and a membership that has permanently lost its
    // quorum can be changed without it. So can one whose lock would need spares that are down or quarantined.
    const { membership } = this.#core;
    const isLockable =
      membership.areEnough((each) =>
        membership.isSpare(each) ? each.isVoting() : !plan.unreachable.includes(each.backend.name),
      ) && plan.current.servers.length - plan.unreachable.length >= plan.current.quorum;
    if (!isLockable) return changeServers(this.#core, this.#core.system.propose(), options);

    this.#serverChanges++;
    const acquiring = this.#locker.acquire(CHANGE_KEY, {
      waitMs: CHANGE_WAIT_MS,
      keepAlive: true,
      signal: options.signal,
    });
    const lease = await acquiring.finally(() => this.#serverChanges--);
    try {
      return await changeServers(this.#core, BigInt(lease.token), options);
    } finally {
      await lease.release();
    }
  }

  async planServerChange(options: ChangeServersOptions = {}): Promise<ServerChangePlan> {
    return planServerChange(this.#core, options);
  }

  async checkHealth(options?: HealthOptions): Promise<readonly BackendHealth[]> {
    return checkAllBackends(this.#core, options);
  }
}
