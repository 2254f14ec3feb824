/**
 * Substitutes literals for a statement's parameters. Behind a pooler we send several statements in one query,
 * and such a query can't have parameters.
 */

/** The lookbehind skips a "$" inside a table name. A name can't start with one. */
const PARAMETER = /(?<![\w$])\$(\d+)/g;

/** The server infers the same type for a literal as for a parameter. */
export function inlined(text: string, values: readonly unknown[]): string {
  return text.replace(PARAMETER, (_, position: string) => literal(values[Number(position) - 1]));
}

/** `E''` does not depend on `standard_conforming_strings`. */
function literal(value: unknown): string {
  if (value === null || value === undefined) return "NULL";
  return `E'${textOf(value).replace(/['\\]/g, "$&$&")}'`;
}

function textOf(value: unknown): string {
  if (Buffer.isBuffer(value)) return `\\x${value.toString("hex")}`;
  if (!Array.isArray(value)) return String(value);
  const elements = value.map((each) =>
    each === null ? "NULL" : `"${textOf(each).replace(/["\\]/g, "\\$&")}"`,
  );
  return `{${elements.join(",")}}`;
}
