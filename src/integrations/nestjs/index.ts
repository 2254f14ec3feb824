/** A module and a `@Cron` decorator for NestJS 11 and 12. See `docs/jobs/nestjs.md`. */
export { Cron, type CronDecorator, type CronOptions } from "./cron.js";
export { InjectLocker, LOCKER } from "./inject-locker.js";
export { LockModule } from "./lock-module.js";
export type { LockModuleAsyncOptions, LockModuleOptions } from "./module-options.js";
