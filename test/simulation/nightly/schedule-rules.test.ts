/** The rules of scheduled jobs. Each is left out, and a test of `schedule.test.ts` or a random world must fail. */
import { expect, test } from "vitest";
import type { Edit } from "../mutants.ts";
import { failedWith } from "../../tools/vitest/run-planted.ts";

const SCHEDULE = "src/recipes/schedule";
const REGISTRATION = "src/recipes/registration";
const RUN_ONCE = "src/recipes/run-once";
const RECORD = "src/protocol/lock-record";

const RULES: readonly { readonly without: string; readonly edits: readonly Edit[] }[] = [
  {
    without: "a deployment starts no job",
    edits: [
      {
        file: SCHEDULE,
        find: "if (isNew) return undefined;",
        put: "",
      },
    ],
  },
  {
    without: "a planned time that has not come by the servers' clocks is not recorded",
    edits: [
      {
        file: RUN_ONCE,
        find: 'if (isAhead(run, lease.token)) return { ran: false, reason: "clock-ahead" };',
        put: "",
      },
      {
        file: "src/locker/member/clock-watch",
        find: "calendarOf(this.#system).wallMs() + hostWrongByMs(this.#leads, this.#allowedMs)",
        put: "calendarOf(this.#system).wallMs()",
      },
    ],
  },
  {
    without: "an attempt needs the lock of the one before",
    edits: [{ file: SCHEDULE, find: "lossOf(lease) !== undefined || ", put: "" }],
  },
  {
    without: "a job is registered before its first time, and again when servers forgot",
    edits: [
      {
        file: REGISTRATION,
        find: 'if (seen.verdict !== "unknown" && !seen.isOld) return true;',
        put: "return true;",
      },
    ],
  },
  {
    without: "a note replaces no lock",
    edits: [{ file: RECORD, find: " || (lock !== undefined && !isNote(lock.owner))", put: "" }],
  },
  {
    without: "a run that may have been is left out",
    edits: [{ file: SCHEDULE, find: 'ifUnknown: "skip"', put: 'ifUnknown: "run"' }],
  },
  {
    without: "people are told of missed runs",
    edits: [{ file: SCHEDULE, find: "if (missed > 0)", put: "if (missed > 1_000)" }],
  },
];

test.each(RULES)("without the rule that $without, a test fails", async ({ edits }) => {
  const files = ["test/unit/locker/schedule.test.ts", "test/simulation/schedules.test.ts"];
  expect(await failedWith(edits, files)).not.toEqual([]);
});
