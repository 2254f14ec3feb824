/**
 * A call only reports its key as held if a quorum has replied. Callers take that to mean that somebody else
 * does the work.
 */
import type { History, Violation } from "../history.js";

export function checkRefusals(history: History): readonly Violation[] {
  return history.refusals
    .filter(({ replies, quorum }) => replies < quorum)
    .map(({ client, key, atMs, replies, quorum }) => ({
      checker: "refusals",
      promise: "true refusals",
      what: `${client} reported ${key} as held at ${atMs.toFixed(3)} ms, after ${replies} of the ${quorum} replies that a quorum needs`,
    }));
}
