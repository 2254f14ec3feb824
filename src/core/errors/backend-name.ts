/** A backend's default name is its kind and its server, as in "memcached:10.0.0.3:11211". */

interface Named {
  readonly kind: string;
  readonly name: string;
}

/** An adapter that has no server to name passes its kind instead. */
export function backendName(kind: string, server: string): string {
  return server === kind ? kind : `${kind}:${server}`;
}

export function nameWithoutKind({ kind, name }: Named): string {
  return name.startsWith(`${kind}:`) ? name.slice(kind.length + 1) : name;
}

/** Adds the kind if an operator has left it out. Returns `given` unless it fits exactly one backend. */
export function fullName(backends: readonly Named[], given: string): string {
  const [match, another] = backends.filter((each) => each.name === given || nameWithoutKind(each) === given);
  return match === undefined || another !== undefined ? given : match.name;
}
