import { types } from "node:util";

/** In a test runner's sandbox, the errors of Node and of native addons aren't instances of our `Error`. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value);
}
