/** The options of `LockModule`, and their validation. */
import type { FactoryProvider, ModuleMetadata } from "@nestjs/common";
import type { OpenLockerOptions } from "../../config/index.js";
import { InvalidOptionError } from "../../core/errors/errors.js";
import { checkInteger } from "../../core/errors/validate.js";
import type { JobsOptions } from "../../jobs/create-jobs.js";
import { resolvePollInterval } from "../../jobs/schedule/job-poll.js";
import { LIMITS } from "../../core/options/limits.js";

/** Options for `LockModule.forRoot`. Those that are not listed here are passed to `openLocker`. */
export interface LockModuleOptions extends OpenLockerOptions, JobsOptions {
  /**
   * The IANA time zone for `@Cron` jobs that don't specify one. Default: "UTC", regardless of the host's time
   * zone.
   */
  readonly timeZone?: string | undefined;
  /**
   * If false, this instance schedules no `@Cron` jobs, which is useful for tests and scripts. Default: true.
   */
  readonly cronJobs?: boolean | undefined;
  /**
   * The total time that a shutdown waits for running jobs and held locks, in milliseconds. After half of it,
   * jobs with retries are asked to hand their runs over. Default: 20,000.
   */
  readonly drainMs?: number | undefined;
}

/** Options for `LockModule.forRootAsync`. */
export interface LockModuleAsyncOptions {
  /** The modules that export the providers in `inject`. */
  readonly imports?: ModuleMetadata["imports"] | undefined;
  /** The providers to pass to `useFactory`. */
  readonly inject?: FactoryProvider["inject"] | undefined;
  readonly useFactory: FactoryProvider<LockModuleOptions>["useFactory"];
}

/** @internal */
export interface ResolvedModuleOptions extends JobsOptions {
  readonly timeZone: string | undefined;
  readonly cronJobs: boolean;
  readonly drainMs: number;
  readonly locker: OpenLockerOptions;
}

/** Kubernetes kills a pod 30 seconds after SIGTERM by default, and the other modules need some time too. */
const DRAIN_MS_DEFAULT = 20_000;

/**
 * Throws `INVALID_OPTION`. `openLocker` checks its own options, and `Jobs.schedule` the time zone. @internal
 */
export function resolveModuleOptions(options: LockModuleOptions): ResolvedModuleOptions {
  if (typeof options !== "object" || options === null) {
    throw new InvalidOptionError("options", "an object", options);
  }
  const { timeZone, cronJobs = true, drainMs = DRAIN_MS_DEFAULT, pollIntervalMs, ...locker } = options;

  if (typeof cronJobs !== "boolean") throw new InvalidOptionError("cronJobs", "true or false", cronJobs);
  checkInteger("drainMs", drainMs, { min: 0, max: LIMITS.maxWaitMs });
  // Checked before the locker opens, whose connections would otherwise stay open.
  if (pollIntervalMs !== undefined) resolvePollInterval(pollIntervalMs);

  return { timeZone, cronJobs, drainMs, pollIntervalMs, locker };
}
