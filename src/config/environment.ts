/** Reads the `QUORUM_LOCK_…` environment variables. */
import { type Entry, type RawConfig, invalidValue, urlList } from "./entry.js";
import { misspelled, nearest } from "./nearest.js";
import {
  FIELD_NAMES,
  isSecret,
  fieldVariableOf,
  SETTING_NAMES,
  variableOf,
  type FieldName,
} from "./schema.js";
import { splitList } from "./url.js";

export type Environment = Readonly<Record<string, string | undefined>>;

const FIELD_VARIABLE = /^QUORUM_LOCK_BACKEND_(\d{1,2})_(\w+)$/;

/** An empty variable counts as unset. Throws an `InvalidConfigError`. */
export function readEnvironment(env: Environment): RawConfig {
  rejectMisspelled(env);
  const settings = new Map(SETTING_NAMES.map((name) => [name, entryOf(env, variableOf(name))]));
  const list = entryOf(env, variableOf("backends"));
  const backends = list && urlList(list.place, splitList(list.text));
  return { settings, backends, fields: fieldsOf(env) };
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
    const number = Number(FIELD_VARIABLE.exec(name)?.[1] ?? Number.NaN);
    const field = FIELD_NAMES.find((each) => fieldVariableOf(number, each) === name);
    if (field === undefined) continue;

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

/**
 * Rejects likely typos. Other variables with our prefix are ignored, because Kubernetes sets some for a
 * Service named quorum-lock.
 */
function rejectMisspelled(env: Environment): void {
  const known = [...SETTING_NAMES, "backends" as const, "config" as const].map(variableOf);
  for (const name of Object.keys(env)) {
    const [, number, field] = FIELD_VARIABLE.exec(name) ?? [];
    const names =
      field === undefined ? known : FIELD_NAMES.map((each) => fieldVariableOf(Number(number), each));
    if (!name.startsWith("QUORUM_LOCK_") || names.includes(name)) continue;

    const shared = field === undefined ? "QUORUM_LOCK_".length : name.length - field.length;
    const tails = names.map((each) => each.slice(shared));
    const near = nearest(name.slice(shared), tails, 3);
    const isList = /^QUORUM_LOCK_(BACKEND_\d+_)?(URL|SERVER)S?$/.test(name);
    if (near === undefined && !isList) continue;

    const meant = isList ? variableOf("backends") : `${name.slice(0, shared)}${near}`;
    throw misspelled({ kind: "variable", name }, name, meant);
  }
}
