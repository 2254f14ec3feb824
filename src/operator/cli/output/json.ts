/**
 * The output of `--json`. The table of a command defines each field once, for the output and for
 * docs/reference/cli.md. Within a major version, fields may be added but not renamed or removed.
 */
import type { BackendError } from "../../../core/errors/errors.js";
import { print } from "./terminal.js";

export interface JsonField<T> {
  readonly types: string;
  readonly about: string;
  readonly of: (from: T) => unknown;
  readonly elements: JsonFields<never> | undefined;
}

export type JsonFields<T> = Readonly<Record<string, JsonField<T>>>;

/** A property name, or a function that computes the value. For a union, the properties of any member are allowed. */
type Source<T> = (T extends unknown ? keyof T : never) | ((from: T) => unknown);

/**
 * `types` is shown in the docs, such as `string | null`. A "token" is a decimal string. In the output, a missing
 * value becomes null, and an "integer" is rounded.
 */
export function field<T>(types: string, about: string, source: Source<T>): JsonField<T> {
  const of = typeof source === "function" ? source : (from: T) => Reflect.get(from as object, source);
  return { types, about, of, elements: undefined };
}

export function list<T, E>(
  about: string,
  of: (from: T) => readonly E[],
  elements: JsonFields<E>,
): JsonField<T> {
  return { types: "array", about, of, elements };
}

export const FAULT_FIELDS: JsonFields<{ readonly backend: string; readonly error?: BackendError }> = {
  code: field("string | null", "the [error code](errors.md)", ({ error }) => error?.code),
  error: field("string | null", "the error message", ({ error }) => error?.message),
};

export function printJson<T>(from: T, fields: JsonFields<T>): void {
  print(JSON.stringify(toJson(from, fields), null, 2));
}

/** Prints `{ [name]: elements, ...flags }` as `printJson` would, but one element at a time. After an error, the JSON is incomplete. */
export async function printJsonList<T>(
  {
    name,
    elements,
    fields,
  }: { readonly name: string; readonly elements: AsyncIterable<T>; readonly fields: JsonFields<T> },
  flagsAfterwards: () => Readonly<Record<string, boolean>>,
): Promise<void> {
  const opening = `{\n  "${name}": [`;
  /** Held back until we know whether a comma follows. */
  let last: string | undefined;
  for await (const element of elements) {
    print(last === undefined ? opening : `${last},`);
    last = `    ${JSON.stringify(toJson(element, fields), null, 2).replaceAll("\n", "\n    ")}`;
  }
  const flags = Object.entries(flagsAfterwards()).map(([flag, value]) => `,\n  "${flag}": ${value}`);
  print(`${last === undefined ? `${opening}]` : `${last}\n  ]`}${flags.join("")}\n}`);
}

export function toJson<T>(from: T, fields: JsonFields<T>): object {
  const entries = Object.entries(fields).map(([name, { types, of, elements }]) => {
    const value = of(from);
    if (elements !== undefined) return [name, (value as never[]).map((each) => toJson(each, elements))];
    if (typeof value !== "number") return [name, value ?? null];
    // Not every JSON parser keeps 16 digits.
    if (types.startsWith("token")) return [name, String(value)];
    return [name, types.startsWith("integer") ? Math.round(value) : Math.round(value * 1000) / 1000];
  });
  return Object.fromEntries(entries) as object;
}

export function oneOf(...texts: readonly string[]): string {
  return texts.map((text) => `"${text}"`).join(" | ");
}
