/** Expands the environment variables in a value of the configuration file. */
import { InvalidConfigError } from "../core/errors/errors.js";
import { invalidValue, type Entry } from "./entry.js";
import type { Environment } from "./environment.js";

export interface Variables {
  readonly env: Environment;
  /** Collects the names of the variables that have been expanded. */
  readonly expanded: Set<string>;
}

/** `${…}`, or the literal `$${…}`. One without an end matches too, so that no text is scanned twice. */
const REFERENCE = /(\$)?\$\{([^}]*)\}?/g;
/** `NAME` or `NAME:-default`. A default can't contain another reference. */
const NAME_AND_DEFAULT = /^([A-Za-z_]\w*)(?::-((?:(?!\$\{).)*))?$/s;

const FORMS = "a string in which ${NAME} or ${NAME:-default} names a variable, and $${ is a literal ${";

const UNSET_IN_SECRET =
  "a ${…} that is not set (its name may be part of a password; write $${ for a literal ${)";

/** Throws an `InvalidConfigError`. */
export function expandVariables(entry: Entry, variables: Variables): Entry {
  const { text } = expand(entry, variables, () => entry.secret === true);
  return { ...entry, text };
}

/** Any variable in a URL may hold a password, so errors show their names instead of the URL. */
export function expandUrl(entry: Entry, variables: Variables): Entry {
  const loginEnd = entry.text.lastIndexOf("@");
  const parameterStart = entry.text.search(/password=/i);
  const mayBePassword = (offset: number): boolean =>
    offset < loginEnd || (parameterStart !== -1 && offset > parameterStart);

  const { text, names } = expand({ ...entry, secret: true }, variables, mayBePassword);
  return names === undefined ? { ...entry, text } : { ...entry, text, builtFrom: [...names] };
}

interface Expansion {
  readonly text: string;
  /** The variables that may be shown. Undefined if the text refers to none at all. */
  readonly names: ReadonlySet<string> | undefined;
}

/** As in a shell, a default replaces a variable that is unset or empty. */
function expand(
  entry: Entry,
  { env, expanded }: Variables,
  mayBePassword: (offset: number) => boolean,
): Expansion {
  let names: Set<string> | undefined;
  const text = entry.text.replace(
    REFERENCE,
    (whole, escaped: string | undefined, inside: string, offset: number) => {
      if (!whole.endsWith("}")) return whole;
      if (escaped !== undefined) return whole.slice(1);
      const [, name, fallback] = NAME_AND_DEFAULT.exec(inside) ?? [];
      if (name === undefined) throw invalidValue({ ...entry, text: whole }, FORMS);

      const value = env[name]?.replace(/(?<![\r\n])[\r\n]+$/, "");
      // The password a${x7Kq}b only looks as if it had a variable. A name that is set is a real one.
      const isShown = value !== undefined || !mayBePassword(offset);
      expanded.add(name);
      names ??= new Set();
      if (isShown) names.add(name);

      if (fallback !== undefined) return value || fallback;
      if (value !== undefined) return value;
      const found = isShown ? `\${${name}}, which is not set` : UNSET_IN_SECRET;
      throw new InvalidConfigError(entry.place, "a value whose variables are all set", found);
    },
  );
  return { text, names };
}
