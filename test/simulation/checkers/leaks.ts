/** After all clients have closed, no timer, waiter, listener or lock of a finished attempt may remain. */
import type { History, Violation } from "../history.js";

export function checkLeaks(history: History): readonly Violation[] {
  return history.leaks.map((what) => ({ checker: "leaks", promise: "no leaks", what }));
}
