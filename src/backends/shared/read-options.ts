/** Validates an adapter's options. An invalid one throws `INVALID_OPTION` with the option's name. */
import { InvalidOptionError } from "../../core/errors/errors.js";
import { rejectUnknownOptions } from "../../core/errors/validate.js";
import { backendName } from "../../core/errors/backend-name.js";

type Check = readonly [rule: string, fits: (value: never) => boolean];

const isPositiveInteger = (value: number): boolean => Number.isInteger(value) && value >= 1;

/** The options that several adapters have in common. */
const CHECKS: Readonly<Record<string, Check>> = {
  name: ["a non-empty string", (name: unknown) => typeof name === "string" && name !== ""],
  prefix: [
    "1 to 64 letters, digits, `_`, `-` or `:`",
    (prefix: unknown) => typeof prefix === "string" && /^[\w:-]{1,64}$/.test(prefix),
  ],
  maxConnections: ["a positive integer", isPositiveInteger],
};
const FLAG: Check = ["true or false", (value: unknown) => typeof value === "boolean"];

/**
 * Validates `given` and fills in the defaults. `defaults` must list every option that the adapter accepts.
 * Its `name` gets the kind as a prefix.
 */
export function readOptions<
  Options extends object,
  const Defaults extends { [Name in keyof Required<Options>]: Options[Name] } & { name: string },
>(
  adapter: string,
  given: Options,
  defaults: Defaults,
): { readonly [Name in keyof Defaults & keyof Options]: NonNullable<Options[Name]> | Defaults[Name] } {
  rejectUnknownOptions(given, new Set(Object.keys(defaults)), `the options of ${adapter}()`);

  const read: Record<string, unknown> = { ...defaults, name: backendName(adapter, defaults.name) };
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined) continue;
    const check = typeof read[name] === "boolean" ? FLAG : CHECKS[name];
    if (check !== undefined) {
      const [rule, fits] = check;
      if (!fits(value as never)) throw new InvalidOptionError({ call: adapter, name }, rule, value);
    }
    read[name] = value;
  }
  return read as ReturnType<typeof readOptions<Options, Defaults>>;
}
