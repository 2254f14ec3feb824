/** Lets the core judge the configured values, and restates its errors in the terms of their source. */
import { InvalidOptionError, type ConfigPlace, type Range } from "../core/errors/errors.js";
import { checkInteger } from "../core/errors/validate.js";
import { resolveOptions, type ResolvedOptions } from "../core/options/locker.js";
import type { Backend } from "../core/store/backend.js";
import { exactMs } from "./duration.js";
import { invalidValue, readValue, type Entry } from "./entry.js";
import type { Config } from "./read-config.js";
import { flagOf, SETTINGS, variableOf, type ValueType } from "./schema.js";

/**
 * Validates the settings, and applies the defaults. Both depend on the backends' clocks, so it needs the
 * opened backends. Throws `INVALID_CONFIG` for a setting, and otherwise as `createLocker` does.
 */
export function resolveConfig({ settings, options }: Config, backends: readonly Backend[]): ResolvedOptions {
  try {
    return resolveOptions({ ...options, backends });
  } catch (error) {
    if (!(error instanceof InvalidOptionError)) throw error;
    const found = [...settings].find(([name]) => SETTINGS[name].option === error.option);
    if (found === undefined) throw error;

    const [name, { entry }] = found;
    throw restated(error, entry, SETTINGS[name].type);
  }
}

/** Reads a number that only a command limits. Durations are in milliseconds. Throws `INVALID_CONFIG`. */
export function readInRange(entry: Entry, kind: "duration" | "whole", range: Range): number {
  const value = readValue(entry, { kind }) as number;
  try {
    return checkInteger("value", value, range);
  } catch (error) {
    throw restated(error as InvalidOptionError, entry, { kind });
  }
}

/** The core counts in milliseconds, but outside of code, a duration needs a unit. */
function restated({ rule, range }: InvalidOptionError, entry: Entry, { kind }: ValueType): Error {
  const source = entry.place.kind;
  if (kind !== "duration" || range === undefined || source === "code") return invalidValue(entry, rule);

  const why = range.isBelowMaxValidity === true ? ` (below ${MAX_VALIDITY[source]})` : "";
  return invalidValue(entry, `from ${exactMs(range.min)} to ${exactMs(range.max)}${why}`);
}

/** The name of the setting `maxValidity` in each source. */
const MAX_VALIDITY: Readonly<Record<Exclude<ConfigPlace["kind"], "code">, string>> = {
  file: "maxValidity",
  variable: variableOf("maxValidity"),
  option: flagOf("maxValidity"),
};
