/**
 * Makes an uncaught acquire failure readable.
 *
 * Node prints an uncaught error's stack, followed by its own properties. With the votes of five backends among
 * those properties, the explanation scrolls off the screen. So the explanation moves to the end of the stack, and
 * the properties move to a prototype, where Node doesn't print them but callers and loggers still find them.
 */

const EXPLANATIONS = new WeakMap<object, string>();

/** Stores the multi-line form of an error's message, for {@link formatForUncaught}. */
export function setExplanation(error: Error, explanation: string): void {
  EXPLANATIONS.set(error, explanation);
}

/** Call this on an error that is about to leave the locker. It does nothing to an error without an explanation. */
export function formatForUncaught(error: unknown): void {
  if (!(error instanceof Error)) return;
  const explanation = EXPLANATIONS.get(error);
  if (explanation === undefined) return;

  const callers: { stack?: string } = {};
  Error.captureStackTrace(callers, formatForUncaught);
  const frames = callers.stack?.split("\n").slice(1) ?? [];

  moveFieldsToPrototype(error);
  error.stack = [error.name, ...frames, "", explanation].join("\n");
}

function moveFieldsToPrototype(error: Error): void {
  const prototype = Object.create(Object.getPrototypeOf(error) as object) as object;
  for (const [name, value] of Object.entries(error)) {
    Object.defineProperty(prototype, name, { value, enumerable: true });
    Reflect.deleteProperty(error, name);
  }
  Object.setPrototypeOf(error, prototype);
}
