/** How a guard's server has failed: with an error, which an ORM may have wrapped, or by not replying. */

/** Where ORMs put the error of the driver. */
const INNER = ["cause", "original", "parent", "driverError", "meta", "driverAdapterError"] as const;

export interface ServerError {
  /** An SQLSTATE of PostgreSQL, or a number of MySQL. */
  readonly code: string;
  /** May contain the text of the statement. */
  readonly message: string;
}

/**
 * A guard has stopped waiting for its server. Callers only see this as the `cause` of an error that has a
 * code.
 */
export class NoReplyError extends Error {
  override readonly name: string = "NoReplyError";
}

export function layersOf(error: unknown): readonly ServerError[] {
  const layers = new Set<object>();
  const add = (layer: unknown): void => {
    if (typeof layer === "object" && layer !== null) layers.add(layer);
  };
  add(error);
  // The loop also visits the layers that it adds, and each only once.
  for (const layer of layers) for (const name of INNER) add(Reflect.get(layer, name));
  return [...layers].map((layer) => ({
    code: textIn(layer, "originalCode", "errno", "code"),
    message: textIn(layer, "originalMessage", "message"),
  }));
}

/** True if the error has one of these numbers of MySQL. */
export function isOf(error: unknown, ...numbers: readonly number[]): boolean {
  return layersOf(error).some(({ code }) => numbers.includes(Number(code)));
}

/** The first of these properties that is a string or a number. */
function textIn(layer: object, ...names: readonly string[]): string {
  for (const name of names) {
    const value: unknown = Reflect.get(layer, name);
    if (typeof value === "string" || typeof value === "number") return String(value);
  }
  return "";
}
