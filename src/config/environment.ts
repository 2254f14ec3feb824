/** Reads the `QUORUM_LOCK_…` environment variables. */
import { type Entry, type RawConfig, invalidValue, urlList } from "./entry.js";
import {
  FIELD_NAMES,
  isSecret,
  fieldVariableOf,
  VARIABLE_SETTINGS,
  variableOf,
  VARIABLES,
  type FieldName,
} from "./schema.js";
import { OURS } from "./unknown-variables.js";
import { splitList } from "./url.js";

export type Environment = Readonly<Record<string, string | undefined>>;

const FIELD_VARIABLE = /^QUORUM_LOCK_BACKEND_(\d{1,2})_\w+$/;

/** An empty variable counts as unset. Throws an `InvalidConfigError`. */
export function readEnvironment(env: Environment): RawConfig {
  const settings = new Map(VARIABLE_SETTINGS.map((name) => [name, entryOf(env, variableOf(name))]));
  const list = entryOf(env, variableOf("backends"));
  const backends = list && urlList(list.place, splitList(list.text));
  return { settings, backends, fields: fieldsOf(env), unreadVariables: unreadIn(env) };
}

/**
 * Undefined if the variable is unset or empty. Strips quotes, because `docker --env-file` leaves them in the
 * value.
 */
export function entryOf(env: Environment, name: string): Entry | undefined {
  const text = env[name]?.trim().replace(/^(["'])(.*)\1$/s, "$2") ?? "";
  return text === "" ? undefined : { text, place: { kind: "variable", name } };
}

function fieldsOf(env: Environment): RawConfig["fields"] {
  const fields = new Map<number, Map<FieldName, Entry>>();
  for (const name of Object.keys(env)) {
    const found = fieldIn(name);
    if (found === undefined) continue;

    const { number, field } = found;
    const secret = isSecret(field);
    // A password may begin or end with a space, so it isn't trimmed. A trailing line break, however, is an
    // artifact of a Kubernetes Secret or a Windows file.
    const text = env[name]?.replace(/(?<![\r\n])[\r\n]+$/, "") ?? "";
    const entry =
      secret && text !== "" ? { text, place: { kind: "variable", name } as const } : entryOf(env, name);
    if (entry === undefined) continue;
    if (number === 0) throw invalidValue({ ...entry, secret }, "numbered from 1, like the backends");
    fields.set(number, (fields.get(number) ?? new Map<FieldName, Entry>()).set(field, { ...entry, secret }));
  }
  return fields;
}

function unreadIn(env: Environment): readonly string[] {
  return Object.keys(env)
    .filter((name) => OURS.test(name) && !VARIABLES.includes(name) && fieldIn(name) === undefined)
    .filter((name) => entryOf(env, name) !== undefined);
}

/** The backend's number and the property that a variable sets, if any. */
function fieldIn(name: string): { readonly number: number; readonly field: FieldName } | undefined {
  const number = Number(FIELD_VARIABLE.exec(name)?.[1] ?? Number.NaN);
  const field = FIELD_NAMES.find((each) => fieldVariableOf(number, each) === name);
  return field && { number, field };
}
