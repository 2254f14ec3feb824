/** Argument checks that the locker, the adapters and the guards share. */
import { formatValue, InvalidOptionError, type OptionName, type Range } from "./errors.js";
import { HIDDEN_NAME, isPlainWord } from "./secrets.js";

/**
 * The names for {@link rejectUnknownOptions}. The compiler rejects a list that lacks one of `Options`, or
 * adds one.
 */
export function optionNames<Options>(names: Readonly<Record<keyof Options, true>>): ReadonlySet<string> {
  return new Set(Object.keys(names));
}

/**
 * Rejects a misspelled option, which would otherwise silently get its default. `which` names the options in
 * the message.
 */
export function rejectUnknownOptions(options: object, known: ReadonlySet<string>, which: string): void {
  if (typeof options !== "object" || options === null || Array.isArray(options))
    throw new InvalidOptionError("options", "an object", options);

  for (const name of Object.keys(options)) {
    const value: unknown = Reflect.get(options, name);
    const isShown = known.has(name) || isPlainWord(name);
    const option = isShown ? name : HIDDEN_NAME;
    if (value === null) throw new InvalidOptionError(option, "omitted rather than null", null);
    if (!known.has(name)) {
      // The value is not shown, because it may be a password that was meant for the client.
      const meansRetry = known.has("retry") && /^(max)?retr(y|ies)/i.test(name);
      const rule = meansRetry ? "retry: { count, delayMs }" : `one of ${which}: ${[...known].join(", ")}`;
      throw new InvalidOptionError(
        option,
        rule,
        typeof value,
        `unknown option ${isShown ? formatValue(name) : HIDDEN_NAME}; expected ${rule}`,
      );
    }
  }
}

export function checkInteger(option: OptionName, value: number, range: Range): number {
  if (Number.isInteger(value) && value >= range.min && value <= range.max) return value;

  const why = range.isBelowMaxValidity === true ? " (below maxValidityMs)" : "";
  const error = new InvalidOptionError(
    option,
    `a whole number from ${range.min} to ${range.max}${why}`,
    value,
  );
  throw Object.assign(error, { range });
}

/**
 * Doesn't show a string. After a slip such as `withLock(key, options, await refresh())`, it is the function's
 * result, which may be secret.
 */
export function notAFunctionError(option: string, value: unknown): InvalidOptionError {
  return new InvalidOptionError(option, "a function", typeof value === "string" ? "a string" : value);
}

const PART = /^[A-Za-z_][\w$]{0,62}$/;

/** Splits "table" or "schema.table". Rejects a name that would need quoting. */
export function tableParts(option: OptionName, table: unknown): readonly string[] {
  const parts = typeof table === "string" ? table.split(".") : [];
  if (parts.length < 1 || parts.length > 2 || !parts.every((part) => PART.test(part))) {
    const rule = 'a name of letters, digits, "_" and "$", optionally qualified with a schema: "schema.table"';
    throw new InvalidOptionError(option, rule, table);
  }
  return parts;
}
