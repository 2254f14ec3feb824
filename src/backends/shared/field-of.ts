/** A field of an error, a reply or the inside of a client. Undefined where a step of the path is missing. */
export function fieldOf(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce<unknown>((outer, name) => Reflect.get(Object(outer), name), value);
}
