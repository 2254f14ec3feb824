/** The variables `QUORUM_LOCK_…`. */
import { ConfigError, formatValue } from "../errors/errors.js";
import { type Entry, type RawConfig, refuse, urlList } from "./entry.js";
import { nearest } from "./nearest.js";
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

/** An empty variable counts as none. Throws a `ConfigError`. */
export function readEnvironment(env: Environment): RawConfig {
  refuseMisspelt(env);
  const settings = new Map(SETTING_NAMES.map((name) => [name, entryOf(env, variableOf(name))]));
  const list = entryOf(env, variableOf("backends"));
  const backends = list && urlList(list.place, splitList(list.text));
  return { settings, backends, fields: fieldsOf(env) };
}

/** Undefined where the variable is not set or empty. `docker --env-file` passes on the quotes around a value. */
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
    // A password may begin or end with a blank. A line break comes from a Secret of Kubernetes, or from Windows.
    const text = env[name]?.replace(/[\r\n]+$/, "") ?? "";
    const entry =
      secret && text !== "" ? { text, place: { kind: "variable", name } as const } : entryOf(env, name);
    if (entry === undefined) continue;
    if (number === 0) throw refuse({ ...entry, secret }, "named with the number of a backend, from 1");
    fields.set(number, (fields.get(number) ?? new Map<FieldName, Entry>()).set(field, { ...entry, secret }));
  }
  return fields;
}

/** Refuses misspelt names. Other variables with the prefix are ignored: Kubernetes sets some. */
function refuseMisspelt(env: Environment): void {
  const known = [...SETTING_NAMES, "backends" as const, "config" as const].map(variableOf);
  for (const name of Object.keys(env)) {
    const field = FIELD_VARIABLE.exec(name);
    const names = field === null ? known : FIELD_NAMES.map((each) => fieldVariableOf(Number(field[1]), each));
    if (!name.startsWith("QUORUM_LOCK_") || names.includes(name)) continue;
    const shared = field === null ? "QUORUM_LOCK_".length : name.length - (field[2] ?? "").length;
    const tails = names.map((each) => each.slice(shared));
    const near = nearest(name.slice(shared), tails, 3);
    const isList = /^QUORUM_LOCK_(BACKEND_\d+_)?(URL|SERVER)S?$/.test(name);
    if (near === undefined && !isList) continue;
    const meant = isList ? variableOf("backends") : `${name.slice(0, shared)}${near}`;
    const rule = `spelt ${meant}, if that is meant, or named otherwise`;
    throw new ConfigError({ kind: "variable", name }, rule, formatValue(name));
  }
}
