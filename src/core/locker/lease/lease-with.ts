/**
 * The same lease, but with the members for which `replace` returns a value. A proxy covers every kind of
 * lease, whatever other members it has.
 */
export function leaseWith<Held extends object>(lease: Held, replace: (name: PropertyKey) => unknown): Held {
  return new Proxy(lease, {
    get(target, name): unknown {
      const replacement = replace(name);
      if (replacement !== undefined) return replacement;

      const value: unknown = Reflect.get(target, name);
      // Private fields can't be reached through a proxy.
      return typeof value === "function" && name !== "constructor" ? value.bind(target) : value;
    },
  });
}
