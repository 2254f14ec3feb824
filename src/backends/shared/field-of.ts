/**
 * Reads a nested field of an error, a reply or a client's internals. Undefined if any part of the path is
 * missing.
 */
export function fieldOf(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce<unknown>((outer, name) => Reflect.get(Object(outer), name), value);
}
