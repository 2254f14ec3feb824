/**
 * Handles the environment variables that begin like ours, but set nothing. If QUORUM_LOCK_PREFIX=staging were
 * ignored, staging would take production's locks, and with QUORUM_LOCK_TLS a password would travel in plain
 * text. So such names are refused. Any other name may be the application's own, and only gets a warning.
 */
import { DOCS, InvalidConfigError, formatValue, placeText } from "../core/errors/errors.js";
import { NOT_SHOWN, type RawConfig } from "./entry.js";
import { isTypoOf, misspelled, nearest } from "./nearest.js";
import {
  FIELD_NAMES,
  fieldVariableOf,
  LOCK_VARIABLES,
  RUN_FLAGS,
  upper,
  VARIABLES,
  variableOf,
  type FieldName,
} from "./schema.js";

/** The beginning of our variables, in any spelling. A file may have left a byte order mark before it. */
export const OURS: RegExp = /^\s*QUORUM_?LOCK_+/i;

/** What Kubernetes sets for a Service whose name begins with quorum-lock. */
const OF_SERVICE = /_(SERVICE_(HOST|PORT(_\w+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?)?)$/;
const OF_BACKEND = /^BACKENDS?(?![A-Z])_?(\d*)/;

/** Other names for the properties that say where the locks are, or how the connection is protected. */
const FIELD_SYNONYMS: Readonly<Partial<Record<FieldName, readonly string[]>>> = {
  prefix: ["NAMESPACE"],
  database: ["DB"],
  table: ["SCHEMA"],
  user: ["USERNAME"],
  password: ["PASS", "AUTH"],
  tls: ["SSL", "SSL_MODE"],
  "tls.ca": ["CA", "SSL_CA"],
  "tls.cert": ["CERT", "SSL_CERT"],
};

/** Other names for the variables that choose the servers. Without them, a file's backends would apply. */
const VARIABLE_SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  [variableOf("backends")]: ["BACKEND", "URL", "URLS"],
  [variableOf("config")]: ["CONFIG_FILE", "CONFIG_PATH"],
};

const PREFIX_ADVICE =
  "pass --prefix, or set prefix in quorum-lock.yaml or in the options of openLocker(). " +
  "A new prefix moves the locks, so stop all clients that use them first";

const BACKEND_ADVICE =
  `list the URLs in ${variableOf("backends")}. ` +
  `A backend's variables are numbered, as in ${fieldVariableOf(1, "password")}, ` +
  `and end in ${FIELD_NAMES.map(upper).join(", ")}`;

/** Returns the warnings, or throws an `InvalidConfigError`. Neither shows a value, which may be secret. */
export function checkUnknownVariables(sources: readonly RawConfig[]): readonly string[] {
  const isExpanded = (name: string): boolean =>
    sources.some(({ expandedVariables }) => expandedVariables?.has(name));
  const unknown = sources
    .flatMap(({ unreadVariables = [] }) => unreadVariables)
    .filter((name) => !isExpanded(name) && !LOCK_VARIABLES.includes(name) && !OF_SERVICE.test(name));

  unknown.forEach(rejectIfDangerous);
  return unknown.map(warningAbout);
}

function rejectIfDangerous(name: string): void {
  const place = { kind: "variable", name: shownName(name) } as const;
  const notASetting = (advice: string): InvalidConfigError => {
    const message = `${placeText(place)} is not a setting: unset it, and ${advice}`;
    return new InvalidConfigError(place, `unset (${advice})`, NOT_SHOWN, message);
  };
  const isNamed = (...names: readonly string[]): boolean => names.map(lettersOf).includes(lettersOf(name));

  const variable = VARIABLES.find((each) => isNamed(each, ...(VARIABLE_SYNONYMS[each] ?? [])));
  if (variable !== undefined) throw misspelled(place, formatValue(place.name), variable);

  const field = FIELD_NAMES.find((each) => isNamed(each, ...(FIELD_SYNONYMS[each] ?? [])));
  if (field === "prefix") throw notASetting(PREFIX_ADVICE);
  if (field !== undefined)
    throw notASetting(
      `set ${field} for each backend, in its URL or as ${fieldVariableOf(1, field)} and so on`,
    );

  // If QUORUM_LOCK_MIN_HOLD=5m were ignored, a cron job would run on every host.
  const flag = RUN_FLAGS.find((each) => isNamed(each));
  if (flag !== undefined) throw notASetting(`pass ${flag} to quorum-lock run`);

  const [, number] = OF_BACKEND.exec(wordsOf(name)) ?? [];
  if (number !== undefined) {
    const properties = FIELD_NAMES.map((each) => fieldVariableOf(Number(number || 1), each));
    const near = nearestVariable(name, properties);
    throw near === undefined ? notASetting(BACKEND_ADVICE) : misspelled(place, formatValue(place.name), near);
  }

  // These three choose the locks, so a typo does as much harm as ignoring the variable itself.
  const isNearly = (meant: string): boolean => isTypoOf(lettersOf(name), lettersOf(meant));
  if (isNearly("prefix")) throw notASetting(PREFIX_ADVICE);
  const meant = [variableOf("backends"), variableOf("config")].find(isNearly);
  if (meant !== undefined) throw misspelled(place, formatValue(place.name), meant);
}

function warningAbout(name: string): string {
  const near = nearestVariable(name, VARIABLES);
  const hint = near === undefined ? `see ${DOCS}/reference/configuration.md` : `did you mean ${near}?`;
  return `WARNING: variable ${formatValue(shownName(name))} is not a setting, and is ignored (${hint})`;
}

/**
 * A name ends at the first "=". So after `NAME:value` in a Compose file, it contains the value up to its own
 * "=", as in `redis://:password@host?db`.
 */
function shownName(name: string): string {
  return name.replace(/(?<=[\w.-][^\w.-]).+/s, "…");
}

function nearestVariable(name: string, variables: readonly string[]): string | undefined {
  const near = nearest(wordsOf(name), variables.map(wordsOf), 3);
  return variables.find((each) => wordsOf(each) === near);
}

/** What follows our beginning, in upper case. */
function wordsOf(name: string): string {
  return name.replace(OURS, "").toUpperCase();
}

/** The same for all spellings of a name, such as `tls.ca`, `QUORUM_LOCK_TLS_CA` and `quorum_lock_tlsCa`. */
function lettersOf(name: string): string {
  return wordsOf(name).replace(/[\s_.-]/g, "");
}
