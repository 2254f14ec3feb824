/**
 * The NestJS module. Its decorators are applied as functions, so this package needs no decorator support to
 * compile.
 */
import { Global, Logger, Module, type DynamicModule } from "@nestjs/common";
import { ModulesContainer } from "@nestjs/core";
import type { Locker } from "../../core/api/locker.js";
import { openLocker } from "../../config/index.js";
import { InvalidOptionError } from "../../core/errors/errors.js";
import { rejectOldPackage } from "../../core/errors/package-version.js";
import { optionNames, rejectUnknownOptions } from "../../core/errors/validate.js";
import { createJobs } from "../../jobs/create-jobs.js";
import { LOCKER } from "./inject-locker.js";
import { Lifecycle } from "./lifecycle.js";
import { lockerLogger } from "./locker-logger.js";
import {
  resolveModuleOptions,
  type LockModuleAsyncOptions,
  type LockModuleOptions,
  type ResolvedModuleOptions,
} from "./module-options.js";
import { RunningJobs } from "./running-jobs.js";

const OPTIONS = Symbol("options of LockModule");
const RESOLVED_OPTIONS = Symbol("resolved options of LockModule");
const ASYNC_OPTIONS = optionNames<LockModuleAsyncOptions>({ imports: true, inject: true, useFactory: true });
const LOG_CONTEXT = "LockModule";

/**
 * Provides a `Locker` to the whole application, and schedules the methods that are decorated with `@Cron`.
 * Import it once, in the root module. Without options, it reads the configuration as `openLocker` does, for
 * example from `QUORUM_LOCK_BACKENDS`. If no backend is configured, the application fails to start with
 * `INVALID_CONFIG`.
 *
 * On shutdown, running jobs get `drainMs` to finish before any other module's shutdown hook is called. Call
 * `app.enableShutdownHooks()`, or NestJS runs no hooks on SIGTERM.
 *
 * @example
 * ```ts
 * import { Module } from "@nestjs/common";
 * import { LockModule } from "quorum-lock/nestjs";
 *
 * @Module({ imports: [LockModule.forRoot({ timeZone: "Europe/Berlin" })] })
 * export class AppModule {}
 * ```
 */
// oxlint-disable-next-line typescript/no-extraneous-class -- NestJS identifies a module by its class.
export class LockModule {
  /** Configures the module. Options take precedence over environment variables and `quorum-lock.yaml`. */
  static forRoot(options: LockModuleOptions = {}): DynamicModule {
    return LockModule.forRootAsync({ useFactory: () => options });
  }

  /** Like `forRoot`, with options that depend on other providers, such as `ConfigService`. */
  static forRootAsync(options: LockModuleAsyncOptions): DynamicModule {
    rejectUnknownOptions(options, ASYNC_OPTIONS, "the options of LockModule.forRootAsync()");
    const { imports = [], inject = [], useFactory } = options;
    if (typeof useFactory !== "function")
      throw new InvalidOptionError("useFactory", "a function", useFactory);

    return { module: LockModule, imports, providers: [{ provide: OPTIONS, inject, useFactory }] };
  }
}

Global()(LockModule);
Module({
  providers: [
    // `forRoot` and `forRootAsync` replace this provider.
    { provide: OPTIONS, useFactory: () => ({}) },
    { provide: RESOLVED_OPTIONS, inject: [OPTIONS], useFactory: resolveModuleOptions },
    RunningJobs,
    { provide: LOCKER, inject: [RESOLVED_OPTIONS, RunningJobs, ModulesContainer], useFactory: provideLocker },
    {
      provide: Lifecycle,
      inject: [LOCKER, RESOLVED_OPTIONS, RunningJobs, ModulesContainer],
      useFactory: provideLifecycle,
    },
  ],
  exports: [LOCKER],
})(LockModule);

async function provideLocker(
  options: ResolvedModuleOptions,
  jobs: RunningJobs,
  modules: ModulesContainer,
): Promise<Locker> {
  rejectOldPackage("@nestjs/common", "LockModule needs");
  rejectOldPackage("@nestjs/core", "LockModule needs");

  // A plain import next to `forRoot` is a second module. Its locker might use other backends and run every
  // job again.
  const { length } = lockModulesIn(modules);
  if (length > 1) {
    throw new InvalidOptionError(
      "imports",
      "limited to one LockModule per application, because the module is global",
      length,
    );
  }

  const { logger = lockerLogger(new Logger(LOG_CONTEXT)) } = options.locker;
  const locker = await openLocker({ ...options.locker, logger });
  jobs.watch(createJobs(locker, { pollIntervalMs: options.pollIntervalMs }));
  return locker;
}

function provideLifecycle(
  ...[locker, options, jobs, modules]: [Locker, ResolvedModuleOptions, RunningJobs, ModulesContainer]
): Lifecycle {
  // NestJS calls shutdown hooks in the order of each module's distance from the root, and startup hooks in
  // reverse. Global modules come last in a shutdown, so a database module could close its pool under a
  // running job. A distance below the root's makes this module the last to start and the first to stop,
  // whatever the order of the imports.
  for (const module of lockModulesIn(modules)) module.distance = -1;

  return new Lifecycle({ locker, jobs, options, modules, logger: new Logger(LOG_CONTEXT) });
}

function lockModulesIn(modules: ModulesContainer): readonly { distance: number }[] {
  return [...modules.values()].filter(({ metatype }) => metatype === LockModule);
}
