/** Expands the environment variables in a value of the configuration file. */
import { InvalidConfigError } from "../core/errors/errors.js";
import { invalidValue, type Entry } from "./entry.js";
import type { Environment } from "./environment.js";

/** `${…}`, or the literal `$${…}`. One without an end matches too, so that no text is scanned twice. */
const REFERENCE = /(\$)?\$\{([^}]*)\}?/g;
/** `NAME` or `NAME:-default`. A default can't contain another reference. */
const NAME_AND_DEFAULT = /^([A-Za-z_]\w*)(?::-((?:(?!\$\{).)*))?$/s;

const FORMS = "a string in which ${NAME} or ${NAME:-default} names a variable, and $${ is a literal ${";

export function hasVariable(text: string): boolean {
  return [...text.matchAll(REFERENCE)].some(([, escaped]) => escaped === undefined);
}

/**
 * As in a shell, a default replaces a variable that is unset or empty. Adds each variable's name to
 * `expanded`. Throws an `InvalidConfigError`.
 */
export function expandVariables(entry: Entry, env: Environment, expanded: Set<string>): string {
  return entry.text.replace(REFERENCE, (whole, escaped: string | undefined, inside: string) => {
    if (!whole.endsWith("}")) return whole;
    if (escaped !== undefined) return whole.slice(1);
    const [, name, fallback] = NAME_AND_DEFAULT.exec(inside) ?? [];
    if (name === undefined) throw invalidValue({ ...entry, text: whole }, FORMS);

    expanded.add(name);
    const value = env[name]?.replace(/(?<![\r\n])[\r\n]+$/, "");
    if (fallback !== undefined) return value || fallback;
    if (value !== undefined) return value;
    const rule = "a value whose variables are all set";
    throw new InvalidConfigError(entry.place, rule, `\${${name}}, which is not set`);
  });
}
