/**
 * A view of `object` in which the member at `path` is missing, as it might be in a later release of a driver.
 */
export function without<T extends object>(object: T, path: string): T {
  const [first, ...rest] = path.split(".");
  const isHidden = (name: PropertyKey): boolean => name === first && rest.length === 0;
  return new Proxy(object, {
    has: (target, name) => !isHidden(name) && name in target,
    get(target, name) {
      if (isHidden(name)) return undefined;
      const value: unknown = Reflect.get(target, name);
      return name === first ? without(value as object, rest.join(".")) : value;
    },
  });
}
