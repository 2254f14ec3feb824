/**
 * Rejects environment variables that look like our settings, but aren't. If QUORUM_LOCK_PREFIX=staging were
 * ignored, staging would take production's locks, and with QUORUM_LOCK_TLS a password would travel in plain
 * text. A variable that resembles no setting of ours or of a driver, such as QUORUM_LOCK_VERSION, is the
 * application's own.
 */
import { DOCS, InvalidConfigError, placeText } from "../core/errors/errors.js";
import { isDriverParameter } from "./backend.js";
import { NOT_SHOWN, type RawConfig } from "./entry.js";
import { misspelled, nearest } from "./nearest.js";
import {
  FIELD_NAMES,
  fieldVariableOf,
  LOCK_VARIABLES,
  upper,
  VARIABLE_SETTINGS,
  variableOf,
} from "./schema.js";

/** The beginning of our variables, in any spelling. */
export const OURS: RegExp = /^QUORUM_?LOCK_+/i;

/** What Kubernetes sets for a Service whose name begins with quorum-lock. */
const OF_SERVICE = /_(SERVICE_(HOST|PORT(_\w+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?)?)$/;
const OF_LIST =
  /(^|_)(URL|URI|DSN|CONN(ECTION)?_?STR(ING)?|SERVER|HOST|NODE|ENDPOINT|ADDR|ADDRESS|ADDRESSE)S?(_\d+)?$/;
const OF_BACKEND = /^BACKENDS?_?(\d+)(?:_|$)/;

/** A variable with a similar name, or the advice if the setting has no such variable. */
type Meaning = { readonly variable: string } | { readonly advice: string };

/** By the words that may follow `QUORUM_LOCK_`. */
type Vocabulary = ReadonlyMap<string, Meaning>;

/** Throws an `InvalidConfigError`. It never shows the value, which may be a password. */
export function rejectLookalikes(sources: readonly RawConfig[]): void {
  for (const name of sources.flatMap(({ unreadVariables = [] }) => unreadVariables)) {
    const isExpanded = sources.some(({ expandedVariables }) => expandedVariables?.has(name));
    if (isExpanded || LOCK_VARIABLES.includes(name) || OF_SERVICE.test(name)) continue;

    const meaning = meaningOf(name.replace(OURS, "").toUpperCase());
    if (meaning === undefined) continue;

    const place = { kind: "variable", name } as const;
    if ("variable" in meaning) throw misspelled(place, name, meaning.variable);
    const message = `${placeText(place)} is not a setting: unset it, and ${meaning.advice}`;
    throw new InvalidConfigError(place, `unset (${meaning.advice})`, NOT_SHOWN, message);
  }
}

function meaningOf(words: string): Meaning | undefined {
  const [start, number] = OF_BACKEND.exec(words) ?? [];
  if (OF_LIST.test(words) || start === words) return { variable: variableOf("backends") };
  if (start === undefined) {
    const advice = `use one of the settings or backend properties in ${DOCS}/reference/configuration.md`;
    return lookUp(words, generalVocabulary()) ?? (isDriverParameter(words) ? { advice } : undefined);
  }

  const properties = FIELD_NAMES.map(
    (field) => [upper(field), { variable: fieldVariableOf(Number(number), field) }] as const,
  );
  const rest = words.slice(start.length);
  const advice = `use one of a backend's properties: ${FIELD_NAMES.map(upper).join(", ")}`;
  return lookUp(rest, new Map(properties)) ?? lookUp(rest, generalVocabulary()) ?? { advice };
}

/** Finds a misspelled name, or else the longest name among other words, as in TTL_MS or REDIS_PASSWORD. */
function lookUp(words: string, vocabulary: Vocabulary): Meaning | undefined {
  const names = [...vocabulary.keys()];
  // JOB_NAME says nothing about a backend's name.
  const isWithin = (name: string): boolean => name !== "NAME" && `_${words}_`.includes(`_${name}_`);
  const [longest] = names.filter(isWithin).sort((a, b) => b.length - a.length);
  return vocabulary.get(nearest(words.replace(/_?MS$/, ""), names, 3) ?? longest ?? "");
}

function generalVocabulary(): Vocabulary {
  const vocabulary = new Map<string, Meaning>();
  const advise = (names: readonly string[], advice: string): void => {
    for (const name of names) vocabulary.set(name, { advice });
  };

  // The settings come first, so that TLL is taken for TTL rather than TLS.
  for (const setting of [...VARIABLE_SETTINGS, "backends" as const, "config" as const])
    vocabulary.set(upper(setting), { variable: variableOf(setting) });
  for (const field of FIELD_NAMES) {
    const names = [upper(field), ...(SYNONYMS[field] ?? [])];
    advise(names, `set ${field} for each backend, in its URL or as ${fieldVariableOf(1, field)} and so on`);
  }
  for (const option of RUN_OPTIONS)
    advise([option.toUpperCase().replaceAll("-", "_")], `pass --${option} to quorum-lock run`);
  advise(
    ["PREFIX", "NAMESPACE"],
    "pass --prefix, or set prefix in quorum-lock.yaml or in the options of openLocker(). " +
      "A new prefix moves the locks, so stop all clients that use them first",
  );
  return vocabulary;
}

/** What other clients call our properties. */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  user: ["USERNAME"],
  password: ["PASS", "AUTH"],
  database: ["DB"],
  tls: ["SSL", "SSLMODE"],
  "tls.ca": ["CA"],
};

/** The options of `run` that are no settings. */
const RUN_OPTIONS = ["min-hold", "permits", "timeout", "kill-grace", "leader"];
