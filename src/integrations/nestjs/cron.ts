/** The `@Cron` decorator. It only records what to schedule; `LockModule` starts the jobs. */
import { InvalidOptionError } from "../../core/errors/errors.js";
import { optionNames, rejectUnknownOptions } from "../../core/errors/validate.js";
import type { ScheduledFunction, ScheduleOptions } from "../../jobs/schedule/schedule-options.js";

/** Options for {@link Cron}. */
export interface CronOptions extends Omit<ScheduleOptions, "cron" | "timeZone"> {
  /**
   * Identifies the job on all instances, and in `quorum-lock jobs`. Default: "Class.method". Set it if a
   * bundler minifies class names, or if another application with the same class and method shares the
   * backends.
   */
  readonly name?: string | undefined;
  /** An IANA time zone such as "Europe/Berlin". Default: the `timeZone` of `LockModule`, or else "UTC". */
  readonly timeZone?: string | undefined;
  /** If true, this instance does not schedule the job. Default: false. */
  readonly disabled?: boolean | undefined;
  /**
   * Accepted for compatibility with `@nestjs/schedule`. It has no effect, because a run always waits for the
   * previous one.
   */
  readonly waitForCompletion?: boolean | undefined;
}

/** Decorates a method that has no parameter, or takes a `ScheduledRun`. */
export type CronDecorator = (
  prototype: object,
  method: string | symbol,
  descriptor?: { readonly value?: ScheduledFunction },
) => void;

/** One use of the decorator. @internal */
export interface CronDeclaration {
  readonly method: string | symbol;
  readonly cron: string;
  readonly options: CronOptions;
}

/**
 * The declarations are stored on the prototype rather than on the method, which another decorator may
 * replace. The symbol is registered because an application may load both the CommonJS and the ES module build
 * of this package.
 */
const DECLARATIONS = Symbol.for("quorum-lock.nestjs.cron");

const OPTIONS = optionNames<CronOptions>({
  name: true,
  timeZone: true,
  disabled: true,
  waitForCompletion: true,
  catchUpMs: true,
  retries: true,
  retryDelayMs: true,
  timeoutMs: true,
  ifUnknown: true,
  ttlMs: true,
  label: true,
});

/**
 * Runs a method of a provider or controller on one instance of the application at each scheduled time. It
 * replaces `@Cron` from `@nestjs/schedule`, and requires `LockModule`.
 *
 * `cron` has five fields, or six with a leading seconds field. `CronExpression` values are supported. The
 * method is called with a `ScheduledRun`. If it throws, the error is logged and the run is recorded as
 * failed.
 *
 * Throws `INVALID_OPTION` for an unknown option or a static method. The application fails to start with
 * `INVALID_OPTION` if a value is invalid, if two jobs have the same name, or if the class is not a singleton.
 *
 * @example
 * ```ts
 * import { Injectable } from "@nestjs/common";
 * import type { ScheduledRun } from "quorum-lock/jobs";
 * import { Cron } from "quorum-lock/nestjs";
 *
 * @Injectable()
 * export class Reports {
 *   @Cron("0 3 * * *", { name: "nightly-report", timeZone: "Europe/Berlin" })
 *   write(run: ScheduledRun): void {
 *     console.log(`report for ${run.scheduledAt.toISOString()}`);
 *   }
 * }
 * ```
 */
export function Cron(cron: string, options: CronOptions = {}): CronDecorator {
  rejectUnknownOptions(options, OPTIONS, "the options of @Cron");
  // A string such as "false", straight from an environment variable, would silently disable the job.
  if (options.disabled !== undefined && typeof options.disabled !== "boolean") {
    throw new InvalidOptionError("disabled", "true or false", options.disabled);
  }

  return (prototype, method) => {
    if (typeof prototype === "function") {
      const where = `${prototype.name}.${String(method)}`;
      const message = `@Cron needs an instance method, but ${where} is static`;
      throw new InvalidOptionError("method", "an instance method", where, message);
    }
    const value = [...ownDeclarations(prototype), { method, cron, options }];
    Object.defineProperty(prototype, DECLARATIONS, { value, configurable: true });
  };
}

/**
 * Includes inherited methods. As in `@nestjs/schedule`, a method that is overridden loses its decorator.
 * @internal
 */
export function declarationsOf(instance: object): readonly CronDeclaration[] {
  const prototype = Reflect.getPrototypeOf(instance);
  if (prototype === null) return [];

  const inherited = declarationsOf(prototype).filter(({ method }) => !Object.hasOwn(prototype, method));
  return [...inherited, ...ownDeclarations(prototype)];
}

function ownDeclarations(prototype: object): readonly CronDeclaration[] {
  return (
    (Object.getOwnPropertyDescriptor(prototype, DECLARATIONS)?.value as CronDeclaration[] | undefined) ?? []
  );
}
