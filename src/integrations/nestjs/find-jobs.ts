/** Finds the methods of an application that are decorated with `@Cron`. */
import type { ModulesContainer } from "@nestjs/core";
import { InvalidOptionError } from "../../core/errors/errors.js";
import type { ScheduledFunction, ScheduleOptions } from "../../jobs/schedule/schedule-options.js";
import { declarationsOf, type CronDeclaration } from "./cron.js";

/** The arguments for `Jobs.schedule`. */
export interface FoundJob {
  readonly name: string;
  readonly options: ScheduleOptions;
  readonly run: ScheduledFunction;
  /** Such as "Reports.write in AppModule", for messages. */
  readonly location: string;
}

interface Owner {
  readonly instance: object;
  readonly moduleName: string;
  readonly isSingleton: boolean;
}

/** Omits disabled jobs. Throws `INVALID_OPTION` for a job that cannot be scheduled. */
export function findJobs(modules: ModulesContainer): readonly FoundJob[] {
  const jobs = instancesOf(modules).flatMap((owner) =>
    declarationsOf(owner.instance)
      .filter(({ options }) => options.disabled !== true)
      .map((declaration) => toJob(owner, declaration)),
  );
  assertUniqueNames(jobs);
  return jobs;
}

/** Lists each instance once, even if it is provided under several tokens. */
function instancesOf(modules: ModulesContainer): readonly Owner[] {
  const owners = new Map<object, Owner>();
  for (const { name: moduleName, providers, controllers, injectables } of modules.values()) {
    for (const wrapper of [...providers.values(), ...controllers.values(), ...injectables.values()]) {
      const instance: unknown = wrapper.instance;
      if (typeof instance !== "object" || instance === null || owners.has(instance)) continue;

      const isSingleton = wrapper.isDependencyTreeStatic() && !wrapper.isTransient;
      owners.set(instance, { instance, moduleName, isSingleton });
    }
  }
  return [...owners.values()];
}

function toJob({ instance, moduleName, isSingleton }: Owner, declaration: CronDeclaration): FoundJob {
  const { method, cron } = declaration;
  const qualifiedName = `${instance.constructor.name}.${String(method)}`;
  const location = `${qualifiedName} in ${moduleName}`;

  // For any other scope, NestJS only keeps a placeholder whose constructor has never run.
  if (!isSingleton) {
    const rule = `the default (singleton) scope for @Cron on ${location}, with no request-scoped dependencies`;
    throw new InvalidOptionError("scope", rule, "request or transient");
  }

  const { name = qualifiedName, disabled: _, waitForCompletion: __, ...options } = declaration.options;
  return {
    name,
    options: { ...options, cron },
    run: (run) => (Reflect.get(instance, method) as ScheduledFunction).call(instance, run),
    location,
  };
}

function assertUniqueNames(jobs: readonly FoundJob[]): void {
  const locations = new Map<string, string>();
  for (const { name, location } of jobs) {
    const other = locations.get(name);
    if (other !== undefined) {
      throw new InvalidOptionError(
        "name",
        `unique, but @Cron uses it for ${other} and for ${location}`,
        name,
      );
    }
    locations.set(name, location);
  }
}
