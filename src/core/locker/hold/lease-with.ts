/**
 * The same lease, with some members replaced for whoever gets the result. A proxy covers every kind of lease,
 * whatever other members it has.
 */
export function leaseWith<Held extends object>(lease: Held, replaced: object): Held {
  return new Proxy(lease, {
    get(target, name): unknown {
      if (Object.hasOwn(replaced, name)) return Reflect.get(replaced, name);
      const value: unknown = Reflect.get(target, name);
      // Private fields can't be reached through a proxy.
      return typeof value === "function" && name !== "constructor" ? value.bind(target) : value;
    },
  });
}
