/** Bugs in what builds on plain locks: several keys, nested calls, writers, leaders and minimum holds. */
import { byProperty, bySimulation, byTest, edit, type Bug } from "../bug.js";

const FULL_TTL = "src/core/plain/full-ttl";
const ALL_OR_NONE = "src/core/plain/all-or-none";
const SCOPE = "src/core/plain/scope";
const WRITER = "src/core/recipes/read-write/writer";
const MIN_HOLD = "src/core/recipes/min-hold/min-hold";

const MIN_HOLD_TEST = "test/unit/core/recipes/min-hold/min-hold.test.ts";
const ALL_OR_NONE_TEST = "test/unit/core/plain/all-or-none.test.ts";

export const RECIPE_BUGS: readonly Bug[] = [
  {
    name: "a call resolves without its full TTL",
    edits: [edit(FULL_TTL, 'outcomes.get(lease)?.kind !== "extended" || lease.remainingMs === 0', "false")],
    caughtBy: bySimulation("detached-double-release", ["duration"], { worlds: 300 }),
  },
  {
    name: "a failed extension to the full TTL counts",
    edits: [
      edit(FULL_TTL, 'outcomes.get(lease)?.kind !== "extended"', "!outcomes.has(lease)"),
      edit(FULL_TTL, 'if (outcome.kind === "extended") return;', "return;"),
    ],
    caughtBy: bySimulation("detached-double-release", ["duration"], { worlds: 300 }),
  },
  {
    name: "a call for several keys keeps what it won although one is refused",
    edits: [edit(ALL_OR_NONE, "this.leases.get(key)?.release()", "undefined")],
    caughtBy: bySimulation("several-keys-any-order", ["calls", "leaks"], { worlds: 100 }),
  },
  {
    name: "a key that is lost while the call waits for others is not noticed",
    edits: [edit(ALL_OR_NONE, "(held.leases.get(each)?.remainingMs ?? 0) === 0", "!held.leases.has(each)")],
    caughtBy: bySimulation("several-keys", ["calls"]),
  },
  {
    name: "nested calls in one job do not exclude each other",
    edits: [edit(SCOPE, "let hasTurn = await", "let hasTurn = true || await")],
    caughtBy: bySimulation("several-keys-any-order", ["calls"], { worlds: 100, isAlone: true }),
  },
  {
    name: "a job releases its lock while a nested call is still running",
    edits: [edit(SCOPE, "--this.#users === 0 ?", "(--this.#users, true) ?")],
    caughtBy: bySimulation("several-keys-any-order", ["calls", "exclusion"], { worlds: 100 }),
  },
  {
    name: "a finished call lends the locks of an enclosing call",
    edits: [edit(SCOPE, "return this.#users > 0 && (", "return (")],
    caughtBy: bySimulation("several-keys-any-order", ["calls", "exclusion"], { worlds: 500 }),
  },
  {
    name: "a writer skips one slot",
    edits: [
      edit(
        WRITER,
        "const { system } = call.engine;",
        "const { system } = call.engine; slots = { ...slots, keys: slots.keys.slice(1) };",
      ),
    ],
    caughtBy: bySimulation("read-write-progress", ["sharing"], { worlds: 100, isAlone: true }),
  },
  {
    name: "writers wait for slots without a gate",
    edits: [
      // The plain lock would keep the writers apart for their first second.
      edit(WRITER, "await held.need(plain, call);", ""),
      edit(WRITER, "takeSlots(call, slots, held)", "held.need(slots.keys, call)"),
    ],
    caughtBy: bySimulation("read-write-progress", ["sharing"], { worlds: 100 }),
  },
  {
    name: "a hold stays although its callback has never started",
    edits: [edit("src/core/locker/lease/run-under", "let hasStarted = false;", "let hasStarted = true;")],
    caughtBy: byTest(MIN_HOLD_TEST, "in whichever microtask"),
  },
  {
    name: "a writer starts with a slot that has expired",
    edits: [edit(ALL_OR_NONE, "(held.leases.get(each)?.remainingMs ?? 0) === 0", "!held.leases.has(each)")],
    caughtBy: byTest(ALL_OR_NONE_TEST, "its slots"),
  },
  {
    name: "a list of keys starts with one that has expired",
    edits: [edit(ALL_OR_NONE, "(held.leases.get(each)?.remainingMs ?? 0) === 0", "!held.leases.has(each)")],
    caughtBy: byTest(ALL_OR_NONE_TEST, "a list of keys"),
  },
  {
    name: "a late try runs its job",
    edits: [edit(MIN_HOLD, "|| isTooLate(minHold, now)", "")],
    caughtBy: byTest(MIN_HOLD_TEST, "never runs its job after the hold's length"),
  },
  {
    name: "a hold isn't copied again when its job ends",
    edits: [edit(MIN_HOLD, "< JUST_CONFIRMED_MS", "< Infinity")],
    caughtBy: byTest(MIN_HOLD_TEST, "has lost it unnoticed"),
  },
  {
    name: "a writer has the token of a slot",
    edits: [
      edit(
        "src/core/recipes/read-write/read-write",
        "token: plain.token",
        "token: slotLeases.leases[0].token",
      ),
    ],
    caughtBy: byTest("test/unit/core/recipes/read-write/writer.test.ts", "tokens increase across both kinds"),
  },
  {
    name: "a stopping leader releases the lock before its function returns",
    edits: [
      edit(
        "src/core/recipes/leader",
        "const [outcome] = await",
        'signal?.addEventListener("abort", () => void lease.release()); const [outcome] = await',
      ),
    ],
    caughtBy: byProperty(
      "a lease never outlasts its locks",
      "test/simulation/properties/each-request.slow.test.ts",
      "a leader is asked to stop",
    ),
  },
  {
    name: "a semaphore has one permit too many",
    edits: [edit("src/core/recipes/semaphore/semaphore", '"permit", count)', '"permit", count + 1)')],
    caughtBy: byProperty("a lock has one holder", "test/simulation/properties/recipes.test.ts"),
  },
  {
    name: "a release ignores the minimum hold",
    edits: [edit("src/core/locker/vote/replicated-lock", "restMs > 0", "false")],
    caughtBy: byProperty("a minimum hold is kept", "test/simulation/properties/locks.test.ts"),
  },
  {
    name: "a server that has lost a hold grants the key after an ordinary quarantine",
    edits: [
      edit("src/core/protocol/min-hold", "elapsedMs(intactSince, triedAt ?? sentAt) >= lengthMs", "true"),
    ],
    caughtBy: byProperty("a minimum hold is kept", "test/simulation/properties/holds.test.ts"),
  },
];
