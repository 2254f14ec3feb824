/**
 * Starts the jobs after the rest of the application has started, and drains them before any of it shuts down.
 */
import type {
  LoggerService,
  OnApplicationBootstrap,
  OnApplicationShutdown,
  OnModuleDestroy,
} from "@nestjs/common";
import type { ModulesContainer } from "@nestjs/core";
import type { Locker } from "../../core/api/locker.js";
import { formatValue } from "../../core/errors/errors.js";
import { formatMs } from "../../core/errors/format.js";
import { createJobs, jobContextOf } from "../../jobs/create-jobs.js";
import { findJobs, type FoundJob } from "./find-jobs.js";
import type { ResolvedModuleOptions } from "./module-options.js";
import type { RunningJobs } from "./running-jobs.js";

export interface LifecycleContext {
  readonly locker: Locker;
  readonly jobs: RunningJobs;
  readonly options: ResolvedModuleOptions;
  readonly modules: ModulesContainer;
  readonly logger: LoggerService;
}

export class Lifecycle implements OnApplicationBootstrap, OnModuleDestroy, OnApplicationShutdown {
  readonly #context: LifecycleContext;
  /** Both phases of the shutdown share one `drainMs`. */
  #drainLeftMs: number;

  constructor(context: LifecycleContext) {
    this.#context = context;
    this.#drainLeftMs = context.options.drainMs;
  }

  async onApplicationBootstrap(): Promise<void> {
    const { locker, options, modules } = this.#context;
    if (!options.cronJobs) return;

    try {
      const found = findJobs(modules);
      for (const job of found) await this.#schedule(job);
      this.#warnAboutTimeZone(found);
    } catch (error) {
      // NestJS 11 calls no shutdown hooks after a failed start, so the jobs scheduled so far would keep
      // running.
      await locker.close({ drainMs: options.drainMs });
      throw error;
    }
  }

  /** The first shutdown hook. The locker stays open, because the HTTP server is still handling requests. */
  async onModuleDestroy(): Promise<void> {
    const { locker, jobs, options, logger } = this.#context;
    const startedMs = performance.now();
    void jobContextOf(locker).locks.handover.startDrain(this.#drainLeftMs);
    const unfinished = await jobs.drain(this.#drainLeftMs);
    this.#drainLeftMs = Math.max(0, Math.floor(this.#drainLeftMs - (performance.now() - startedMs)));

    for (const name of unfinished) {
      logger.warn(
        `job ${formatValue(name)} is still running after drainMs (${formatMs(options.drainMs)}); shutting down anyway`,
      );
    }
  }

  /** The last shutdown hook. By now the HTTP server has closed. */
  async onApplicationShutdown(): Promise<void> {
    const { locker, logger } = this.#context;
    const { unreleased } = await locker.close({ drainMs: this.#drainLeftMs });
    for (const { key } of unreleased)
      logger.warn(`lock ${formatValue(key)} was not released, and stays held until it expires`);
  }

  async #schedule({ name, options, run, location }: FoundJob): Promise<void> {
    const { locker, logger } = this.#context;
    const timeZone = options.timeZone ?? this.#context.options.timeZone ?? "UTC";
    try {
      await createJobs(locker).schedule(name, { ...options, timeZone }, run);
    } catch (error) {
      // The error names the option, but not the method.
      logger.error(`cannot schedule ${location}`);
      throw error;
    }
    logger.log(`scheduled job ${formatValue(name)}: ${options.cron} (${timeZone})`);
  }

  /**
   * `@nestjs/schedule` defaults to the host's time zone. We do not, because two hosts in different zones
   * would both run a daily job. But a job that was migrated must not move by some hours unnoticed.
   */
  #warnAboutTimeZone(found: readonly FoundJob[]): void {
    const { options, logger } = this.#context;
    const names = found
      .filter((job) => job.options.timeZone === undefined)
      .map(({ name }) => formatValue(name));
    if (options.timeZone !== undefined || names.length === 0 || isHostOnUtc()) return;

    const hostZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
    logger.warn(
      `the schedules of ${names.join(", ")} are in UTC, not in this host's time zone (${hostZone}). ` +
        "Set timeZone in @Cron or in LockModule.forRoot()",
    );
  }
}

/** Checks January and July, because London is on UTC only in winter. */
function isHostOnUtc(): boolean {
  const year = new Date().getFullYear();
  return [0, 6].every((month) => new Date(year, month).getTimezoneOffset() === 0);
}
