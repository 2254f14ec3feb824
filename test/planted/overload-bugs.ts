/** One bug for each rule against overload. `simulation/nightly/overload-rules.test.ts` must find them all. */
import type { Edit } from "./edit.ts";

const LIMIT = "src/locker/wait/attempt-limit";

export const OVERLOAD_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  "slow replies lower the limit": [{ file: LIMIT, find: "if (backlog > SLOW_PART)", put: "if (false)" }],
  "the unused part of the limit is given up early": [
    { file: LIMIT, find: "backlog > NOTICEABLE_PART &&", put: "false &&" },
  ],
  "a lasting backlog is not taken for distance": [{ file: LIMIT, find: "hasQueue ? 0 :", put: "" }],
  "a delay that remains at the lowest limit is distance": [
    { file: LIMIT, find: "isUnavoidable ? tookMs :", put: "" },
  ],
  "a limit below one means a pause": [
    { file: "src/locker/wait/attempt-queue", find: "this.#limit.value < 1 &&", put: "false &&" },
  ],
  "only the quickest quorum counts towards the limit": [
    {
      file: "src/locker/vote/attempt",
      find: "this.#replyCount === this.#tally.quorum",
      put: "this.#replyCount === this.#core.endpoints.length",
    },
  ],
  "a call that has timed out doesn't look up a holder": [
    { file: "src/locker/wait/acquire", find: 'if (reasonOf(this.#shown) === "no-quorum") return;', put: "" },
  ],
  "a queued call needs time for a whole attempt": [
    { file: "src/locker/wait/acquire", find: "attemptQueue.isOverloaded ?", put: "false ?" },
  ],
  "a release in flight is not sent again": [
    { file: "src/locker/endpoint/retry-queue", find: "if (this.#inFlight.has(delivery)) return;", put: "" },
  ],
};
