/**
 * Rejects a list in which a namespace was probably meant for all backends, but applies to only some.
 *
 * In `a,b,c?prefix=shop`, the prefix belongs to the last URL. That client is refused as long as C has its
 * membership. But once C restarts empty, the client finds three blank places, and can set them up with its
 * own membership.
 */
import { InvalidConfigError } from "../core/errors/errors.js";
import { invalidValue, type Entry } from "./entry.js";
import { kindOf } from "./kinds.js";
import type { BackendSettings, NamespaceField } from "./kind.js";

/** Throws an `InvalidConfigError`. */
export function rejectMixedNamespaces(backends: readonly BackendSettings[]): void {
  for (const backend of backends) {
    const sameKind = backends.filter(({ kind }) => kind === backend.kind);
    const defaults = kindOf(backend.scheme)?.namespaceDefaults ?? {};

    for (const field of Object.keys(defaults) as NamespaceField[]) {
      const valueOf = ({ fields }: BackendSettings): string | undefined => fields[field] ?? defaults[field];
      const other = sameKind.find((each) => valueOf(each) !== valueOf(backend));
      if (other === undefined || sameKind.every((each) => isDeliberate(each, field))) continue;

      const found = [backend, other].map((each) => `${JSON.stringify(valueOf(each))} for ${each.url}`);
      const rule =
        `configured with the same ${field} as the other ${backend.kind} backends ` +
        `(a parameter only applies to its own URL, so repeat ${field}=… in each)`;
      throw new InvalidConfigError(backend.place, rule, found.join(", but "));
    }
  }
}

/** A backend that ignored the `prefix` setting would share its locks. Throws an `InvalidConfigError`. */
export function rejectUnusedPrefix(backends: readonly BackendSettings[], prefix: Entry): void {
  const without = backends.find(({ fields }) => fields.prefix === undefined);
  if (without === undefined) return;

  const instead = kindOf(without.scheme)?.fields.includes("collection") ? "collection" : "table";
  const others = backends.some(({ fields }) => fields.prefix !== undefined);
  throw invalidValue(
    prefix,
    `omitted, because ${without.url} has no prefix: set its ${instead} instead, as in ?${instead}=NAME` +
      (others ? ", and add ?prefix=NAME to the URLs that take one" : ""),
  );
}

/**
 * Values may differ if each backend states its own. A prefix must then be set outside the URL, in the file or
 * in a variable, because the URLs of a list must agree on it.
 */
function isDeliberate({ shown, place }: BackendSettings, field: NamespaceField): boolean {
  const given = shown.find(({ name }) => name === field);
  const isPrefix = field === "prefix" || field === "keyPrefix";
  return given !== undefined && !(isPrefix && given.place === place);
}
