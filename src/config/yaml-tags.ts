/** Decides which YAML tags may be skipped, and which of the others an error may quote. */
import type * as yamlPackage from "yaml";
import type { Node } from "yaml";
import { FIELD_NAMES, isSecret, SETTING_NAMES } from "./schema.js";

type Guards = Pick<typeof yamlPackage, "isMap" | "isScalar" | "isPair">;

/** What `!!` stands for. */
const STANDARD = "tag:yaml.org,2002:";
/** The tags of other tools, which nobody would choose as the start of a password. */
const FAMILIAR = /^(!|tag:yaml\.org,2002:)(env|secret|vault|file|include|ref|sub|binary|null)$/i;
/** Any other key may be a misspelled `password`. */
const PUBLIC_KEYS: readonly unknown[] = [
  "url",
  ...SETTING_NAMES,
  ...FIELD_NAMES.filter((name) => !isSecret(name)),
];

/** True if the node means the same without its tag. Tools that rewrite YAML add such tags. */
export function isKnownTag(node: Node, yaml: Guards): boolean {
  const isOneOf = (...names: readonly string[]): boolean =>
    names.some((name) => node.tag === STANDARD + name);
  if (yaml.isMap(node)) return isOneOf("map");
  if (!yaml.isScalar(node)) return isOneOf("seq");
  return isOneOf("str", "int", "float", "bool") || (node.value === "<<" && isOneOf("merge"));
}

/** False if the tag may be a password that lacks its quotes, as in `password: !x7Kq`. */
export function mayShowTag(node: Node, parent: unknown, yaml: Guards): boolean {
  if (FAMILIAR.test(node.tag ?? "")) return true;
  if (!yaml.isScalar(node)) return true;
  // An alias may use the node as a password.
  if (node.value === "" || node.anchor !== undefined) return false;
  if (!yaml.isPair(parent)) return true;

  // A key without a colon may be the rest of a password that has a comma.
  return parent.value !== null && yaml.isScalar(parent.key) && PUBLIC_KEYS.includes(parent.key.value);
}
