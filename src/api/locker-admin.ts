/** Implements `locker.admin`: validates the arguments of each call, and hands it to the part that does the work. */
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
import { forgetJob, getJob, listJobs, pauseJob, resumeJob, type PauseOptions } from "../jobs/admin/jobs.js";
import { planRun, requestRun, type RequestRunOptions, type RunPlan } from "../jobs/admin/request-run.js";
import type { JobReport, RunReport } from "../jobs/records/job-report.js";
import { listKeys, type KeyListing } from "../admin/list.js";
import {
  forceReleaseEverywhere,
  raiseEverywhere,
  quarantineBackend,
  type ForceReleaseReport,
  type RaiseTokenReport,
  type QuarantineReport,
} from "../admin/repair.js";
import { checkJobName } from "../jobs/records/job-store.js";
import { checkKey } from "../keys.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import type { Lease } from "../locker/lease.js";
import { resolveList, type AcquireOptions, type ListOptions } from "../options/calls.js";
import { checkToken } from "../options/checks.js";
import type { JobCore } from "../jobs/records/job-core.js";

/** Long enough for the lock of a killed `change-servers` command to expire. */
const CHANGE_WAIT_MS = 60_000;

/** What the operator's methods need from the rest of their locker. */
interface OwnLocker {
  readonly acquire: (key: string, options: AcquireOptions) => Promise<Lease>;
  /** Makes the locker read a job's record again, if it schedules that job. */
  readonly refreshJob: (name: string) => void;
}

export class LockerAdmin implements Admin {
  readonly #core: JobCore;
  readonly #locker: OwnLocker;
  #serverChanges = 0;

  constructor(core: JobCore, locker: OwnLocker) {
    this.#core = core;
    this.#locker = locker;
  }

  /** True while `changeServers` is taking its lock. The list of backends then differs from the membership on purpose. */
  get isLockingForChange(): boolean {
    return this.#serverChanges > 0;
  }

  async bootstrap(options?: BootstrapOptions): Promise<BootstrapReport> {
    const report = await bootstrapAll(this.#core, options);
    for (const backend of report.initialized)
      this.#core.reporter.emit("backendBootstrapped", () => ({ backend }));
    return report;
  }

  async inspect(key: string): Promise<LockReport> {
    const checked = checkKey(key);
    await awaitConnections(this.#core, "quorum");
    return inspectLock(this.#core, checked);
  }

  list(options: ListOptions = {}): KeyListing {
    return listKeys(this.#core, resolveList(options));
  }

  async jobs(): Promise<readonly JobReport[]> {
    const reports: JobReport[] = [];
    for await (const report of this.iterateJobs()) reports.push(report);
    return reports;
  }

  iterateJobs(): AsyncIterable<JobReport> {
    return listJobs(this.#core);
  }

  async job(name: string): Promise<JobReport | undefined> {
    return getJob(this.#core, checkJobName(name));
  }

  async requestRun(name: string, options: RequestRunOptions = {}): Promise<RunReport> {
    // This locker may schedule the job itself, and then needn't wait for its own poll.
    return requestRun(this.#core, checkJobName(name), options, () => this.#locker.refreshJob(name));
  }

  async planRun(name: string, options: Pick<RequestRunOptions, "scheduledAt"> = {}): Promise<RunPlan> {
    return planRun(this.#core, checkJobName(name), options);
  }

  pauseJob(name: string, options: PauseOptions = {}): Promise<JobReport | undefined> {
    return this.#changeJob(name, (core) => pauseJob(core, name, options));
  }

  resumeJob(name: string): Promise<JobReport | undefined> {
    return this.#changeJob(name, resumeJob);
  }

  forgetJob(name: string): Promise<JobReport | undefined> {
    return this.#changeJob(name, forgetJob);
  }

  async #changeJob(
    name: string,
    change: (core: JobCore, name: string) => Promise<JobReport | undefined>,
  ): Promise<JobReport | undefined> {
    const job = await change(this.#core, checkJobName(name));
    this.#locker.refreshJob(name);
    return job;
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
    if (atRisk?.isComplete === false) options.onProgress?.({ state: "unlisted", servers: [], quorum: 0 });

    // Commands exclude each other with an ordinary lock. That only avoids wasted work, because the servers also
    // compare ballots. So losing the lock does no harm, and a membership that has permanently lost its quorum can
    // be changed without it. So can one whose lock would need spares that are down or quarantined.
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
