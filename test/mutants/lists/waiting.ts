/** Bugs in the wait queue, and in calls that wait for a lock. */
import { byProperty, bySimulation, byTest, edit, type Bug } from "../bug.js";

const KEY_QUEUE = "src/core/protocol/key-queue";
const LOCK_RECORD = "src/core/protocol/lock-record";
const WAIT_QUEUE = "src/core/locker/wait/wait-queue";
const ACQUIRE = "src/core/locker/wait/acquire";

const ENDINGS_TEST = "test/unit/core/api/endings.test.ts";

export const WAITING_BUGS: readonly Bug[] = [
  {
    name: "a reservation lasts twenty times too long",
    edits: [
      edit(
        KEY_QUEUE,
        "until: now.atMostMs + reservationMsOf(first.id) }",
        "until: now.atMostMs + 20 * reservationMsOf(first.id) }",
      ),
    ],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 100 }),
  },
  {
    name: "the second waiter is not notified of its turn",
    edits: [edit(KEY_QUEUE, "return second === undefined ? [first] :", "return true ? [first] :")],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 50 }),
  },
  {
    name: "the last waiter goes first",
    edits: [edit(KEY_QUEUE, "return a.since < b.since ? -1 : 1;", "return a.since < b.since ? 1 : -1;")],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 50, isAlone: true }),
  },
  {
    name: "an acquire ignores a reservation",
    edits: [edit(LOCK_RECORD, "if (reserved !== undefined && reserved.id !== ticket?.id)", "if (false)")],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 100 }),
  },
  {
    name: "a waiter that leaves gives up the reservation of another",
    edits: [edit(KEY_QUEUE, "queue.reserved?.id === id ? undefined : queue.reserved", "undefined")],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 200 }),
  },
  {
    name: "a called waiter that leaves calls nobody",
    edits: [edit(LOCK_RECORD, "wasReserved ? reservedForNext", "false ? reservedForNext")],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 200 }),
  },
  {
    name: "a change that frees nothing calls the next",
    edits: [
      edit(
        "src/backends/memory",
        "if (reserved?.id !== before?.id || reserved?.until !== before?.until)",
        "if (true)",
      ),
    ],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 50 }),
  },
  {
    name: "a waiter that won stays in the queue",
    edits: [
      edit(
        LOCK_RECORD,
        'queue: withoutTicket(unreserved(queue), ticket?.id ?? "")',
        "queue: unreserved(queue)",
      ),
    ],
    caughtBy: bySimulation("queue-failing-waiters", ["queue"], { worlds: 200 }),
  },
  {
    name: "a call wakes nobody",
    edits: [edit(WAIT_QUEUE, "this.#news.interrupt();", "")],
    caughtBy: bySimulation("queue-failing-waiters", ["waking"], { isAlone: true }),
  },
  {
    name: "every attempt moves a waiter to the back of the queue",
    edits: [edit(WAIT_QUEUE, "since: this.#ticket.since", "since: this.#context.system.propose()")],
    caughtBy: bySimulation("queue-with-server-down", ["standstill"]),
  },
  {
    name: "tickets count backwards, so the latest arrival goes first",
    edits: [
      edit(
        WAIT_QUEUE,
        "const since = system.propose() - ",
        "const since = 4000000000000000n - system.propose() + ",
      ),
    ],
    caughtBy: bySimulation("queue-fairness", ["turns"], { worlds: 400, isAlone: true }),
  },
  {
    name: "a lost attempt releases without its ticket",
    edits: [edit("src/core/locker/vote/attempt", "this.#lock.release(ticket)", "this.#lock.release()")],
    caughtBy: bySimulation("queue-with-server-down", ["standstill"], { worlds: 400, isAlone: true }),
  },
  {
    name: "backends break ties between waiters by their own clocks",
    edits: [edit(KEY_QUEUE, "return a.id < b.id ? -1 : 1;", "return a.until < b.until ? -1 : 1;")],
    caughtBy: bySimulation("queue-with-server-down", ["standstill"], { worlds: 3_000 }),
  },
  {
    name: "an abort is ignored just as a later attempt wins",
    edits: [
      edit(
        ACQUIRE,
        "await this.#giveBack(outcome);",
        "if (this.#attempts === 1) await this.#giveBack(outcome);",
      ),
    ],
    caughtBy: byTest(ENDINGS_TEST, "aborted"),
  },
  {
    name: "a call that is aborted just as a later attempt wins leaves its lock",
    edits: [
      edit(
        ACQUIRE,
        "await this.#giveBack(outcome);",
        "await (this.#attempts === 1 ? this.#giveBack(outcome) : this.#call.throwIfInterrupted());",
      ),
    ],
    caughtBy: byTest(ENDINGS_TEST, "aborted"),
  },
  {
    name: "a call gives up shortly before the end of its wait",
    edits: [
      edit(ACQUIRE, "const isWaiting = call.isWaiting;", "const isWaiting = call.waitLeftMs() > 1_000;"),
    ],
    caughtBy: byProperty(
      "a call waits as long as it was asked to",
      "test/simulation/properties/locks.test.ts",
    ),
  },
  {
    name: "the locker remembers every call that has had a ticket",
    edits: [edit("src/core/locker/wait/wait-queue", "this.#queue.waits.delete(id);", "")],
    caughtBy: byTest("test/simulation/availability/piles.test.ts", "nothing piles up"),
  },
];
