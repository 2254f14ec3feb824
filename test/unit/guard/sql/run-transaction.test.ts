/**
 * Every way in which a guarded transaction can end: what the caller gets, and what the connection is asked to
 * do. test/integration/guards shows that real servers reply as these scripts do.
 */
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { OutcomeUnknownError, StaleTokenError } from "../../../../src/core/errors/errors.js";
import { realTime } from "../../../../src/core/runtime/real-time.js";
import { GUARD_COMMENT, refuseNesting } from "../../../../src/guard/sql/nesting.js";
import {
  CONFLICT,
  describeError,
  IDLE_TIMEOUT_MS,
  LOOKS_ENDED,
  playTransaction,
  type Faults,
  type Played,
  type Reply,
  type Scene,
} from "./play-transaction.js";

interface Row extends Scene, Pick<Played, "ending" | "requests"> {
  readonly name: string;
}

type Query = (statement: unknown) => Promise<unknown>;

const MINE = new Error("mine");
const DUPLICATE = new Error("duplicate");
const DEADLOCK = new Error("deadlock");
const BROKEN = new Error("broken");
const STALE = new StaleTokenError("a", { token: 1, highest: 2 });
const NO_REPLY = "the database didn't reply within 7s";
const LOCK = "SELECT pg_advisory_lock(1)";

beforeAll(() => {
  vi.useFakeTimers();
  vi.spyOn(realTime, "monotonicMs").mockImplementation(() => Date.now());
  vi.spyOn(realTime, "setTimeout").mockImplementation((run, delayMs) => setTimeout(run, delayMs));
  vi.spyOn(realTime, "clearTimeout").mockImplementation((timer) => clearTimeout(timer));
});
afterAll(() => void vi.useRealTimers().restoreAllMocks());

const COMMITS: readonly Row[] = [
  {
    name: "a callback that succeeds",
    ending: "committed",
    requests: "begin, UPDATE, finalState, commit, restore, release",
  },
  {
    name: "a callback that returns its statements",
    callback: (query) => [query("UPDATE"), query("INSERT")],
    ending: "committed",
    requests: "begin, UPDATE, INSERT, finalState, commit, restore, release",
  },
  {
    name: "a failed statement that leaves the transaction open",
    callback: (query) => query("UPDATE").catch(ignore),
    replies: { UPDATE: DUPLICATE },
    ending: "committed",
    requests: "begin, UPDATE, stateAfter, finalState, commit, restore, release",
  },
  {
    name: "a result that only looks like the end",
    replies: { UPDATE: LOOKS_ENDED },
    ending: "committed",
    requests: "begin, UPDATE, stateAfter, finalState, commit, restore, release",
  },
  {
    name: "a procedure that hasn't committed",
    callback: (query) => query("CALL p()"),
    ending: "committed",
    requests: "begin, CALL p(), finalState, commit, restore, release",
  },
  {
    name: "an ORM's transaction",
    callback: sending("BEGIN", "UPDATE", "COMMIT"),
    ending: "committed",
    requests: "begin, UPDATE, SELECT 1, finalState, commit, restore, release",
  },
  {
    name: "one plain statement",
    onlyStatement: { isPlain: true },
    ending: "committed",
    requests: "begin, UPDATE, commit, restore, release",
  },
  {
    name: "one plain statement just before half of the idle timeout",
    onlyStatement: { isPlain: true },
    replies: { UPDATE: () => sleep(IDLE_TIMEOUT_MS / 2 - 1) },
    ending: "committed",
    requests: "begin, UPDATE, commit, restore, release",
  },
  {
    name: "one plain statement at half of the idle timeout",
    onlyStatement: { isPlain: true },
    replies: { UPDATE: () => sleep(IDLE_TIMEOUT_MS / 2) },
    ending: "committed",
    requests: "begin, UPDATE, stateAfter, commit, restore, release",
  },
  {
    name: "one statement that isn't plain",
    onlyStatement: { isPlain: false },
    ending: "committed",
    requests: "begin, UPDATE, finalState, commit, restore, release",
  },
  {
    name: "one statement of a leader that is asked to stop",
    onlyStatement: { isPlain: true },
    replies: { begin: abort },
    ending: "committed",
    requests: "begin, UPDATE, commit, restore, release",
  },
  {
    name: "an advisory lock",
    callback: sending(LOCK),
    ending: "committed",
    requests: `begin, ${LOCK}, finalState, commit, restore, release`,
  },
  {
    name: "a lease that ends during the commit",
    replies: { commit: endLease },
    ending: "committed",
    requests: "begin, UPDATE, finalState, commit, restore, release",
  },
  {
    name: "a connection that is cut as the commit is confirmed",
    replies: { commit: cut },
    ending: "committed",
    requests: "begin, UPDATE, finalState, commit, destroy",
  },
  {
    name: "a failure to restore the session",
    replies: { restore: BROKEN },
    ending: "committed",
    requests: "begin, UPDATE, finalState, commit, restore, destroy",
  },
];

const BEFORE_THE_CALLBACK: readonly Row[] = [
  {
    name: "a stale token",
    replies: { begin: STALE },
    ending: "STALE_TOKEN",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a stale token, and a lease that has ended",
    replies: { begin: failing(STALE, endLease) },
    ending: "STALE_TOKEN",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a stale token, and a cut connection",
    replies: { begin: failing(STALE, cut) },
    ending: "STALE_TOKEN",
    requests: "begin, destroy",
  },
  {
    name: "an error of the guard's statement",
    replies: { begin: DEADLOCK },
    ending: "deadlock",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "an error of the guard's statement, and a rollback that fails",
    replies: { begin: DEADLOCK, rollback: BROKEN },
    ending: "ROLLED_BACK(connection) < deadlock",
    requests: "begin, rollback, destroy",
  },
  {
    name: "no reply to the guard's statement",
    replies: { begin: silence },
    ending: `ROLLED_BACK(connection) < ${NO_REPLY}`,
    requests: "begin, destroy",
  },
  {
    name: "a connection that is cut as the guard passes",
    replies: { begin: cut },
    ending: "ROLLED_BACK(connection) < cut",
    requests: "begin, destroy",
  },
  {
    name: "a lease that has ended",
    replies: { begin: endLease },
    ending: "ROLLED_BACK(lease) < expired",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a signal that has aborted",
    replies: { begin: abort },
    ending: "ROLLED_BACK(signal) < shutdown",
    requests: "begin, rollback, restore, release",
  },
];

const FAILURES: readonly Row[] = [
  {
    name: "a callback that throws",
    callback: () => Promise.reject(MINE),
    ending: "mine",
    requests: "begin, finalState, rollback, restore, release",
  },
  {
    name: "a callback that throws, and a rollback that fails",
    callback: () => Promise.reject(MINE),
    replies: { rollback: BROKEN },
    ending: "mine",
    requests: "begin, finalState, rollback, destroy",
  },
  {
    name: "returned work that fails before its next statement",
    callback: (query) => [Promise.reject(MINE), sleep(1).then(() => query("UPDATE"))],
    ending: "mine",
    requests: "begin, finalState, rollback, restore, release",
  },
  {
    name: "returned work that hasn't started",
    callback: function* () {},
    ending: "INVALID_OPTION(lazy work)",
    requests: "begin, finalState, rollback, restore, release",
  },
  {
    name: "a failed statement",
    replies: { UPDATE: DUPLICATE, stateAfter: "failed", finalState: "failed" },
    ending: "duplicate",
    requests: "begin, UPDATE, stateAfter, finalState, rollback, restore, release",
  },
  {
    name: "two failed statements that are swallowed",
    callback: swallowing("UPDATE", "INSERT"),
    replies: { UPDATE: DUPLICATE, INSERT: BROKEN, stateAfter: "failed", finalState: "failed" },
    ending: "ROLLED_BACK(statement) < duplicate",
    requests: "begin, UPDATE, stateAfter, INSERT, stateAfter, finalState, rollback, restore, release",
  },
  {
    name: "a failed statement after one that was undone",
    callback: swallowing("UPDATE", "ROLLBACK TO mine", "INSERT"),
    replies: { UPDATE: DUPLICATE, INSERT: BROKEN, stateAfter: "failed", finalState: "failed" },
    ending: "ROLLED_BACK(statement) < broken",
    requests:
      "begin, UPDATE, stateAfter, ROLLBACK TO mine, INSERT, stateAfter, finalState, rollback, restore, release",
  },
  {
    name: "a deadlock",
    replies: { UPDATE: DEADLOCK, stateAfter: "rolled-back" },
    ending: "deadlock",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "a deadlock that is swallowed",
    callback: swallowing("UPDATE", "INSERT"),
    replies: { UPDATE: DEADLOCK, stateAfter: "rolled-back" },
    ending: "ROLLED_BACK(statement) < deadlock",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "a connection that is cut during a statement",
    replies: { UPDATE: failing(BROKEN, cut) },
    ending: "ROLLED_BACK(connection) < cut",
    requests: "begin, UPDATE, destroy, stateAfter",
  },
  {
    name: "no reply to the question after a failed statement",
    replies: { UPDATE: DUPLICATE, stateAfter: silence },
    ending: `ROLLED_BACK(connection) < ${NO_REPLY}`,
    requests: "begin, UPDATE, stateAfter, destroy",
  },
  {
    name: "a connection that fails at the last question",
    replies: { finalState: BROKEN },
    ending: "ROLLED_BACK(connection) < broken",
    requests: "begin, UPDATE, finalState, destroy",
  },
  {
    name: "a lease that ends during a statement",
    callback: sending("UPDATE", "INSERT"),
    replies: { UPDATE: endLease },
    ending: "ROLLED_BACK(lease) < expired",
    requests: "begin, UPDATE, rollback, restore, release",
  },
  {
    name: "a signal that aborts just before the commit",
    replies: { finalState: abort },
    ending: "ROLLED_BACK(signal) < shutdown",
    requests: "begin, UPDATE, finalState, rollback, restore, release",
  },
  {
    name: "a callback that throws after taking an advisory lock",
    callback: async (query) => {
      await query(LOCK);
      throw MINE;
    },
    ending: "mine",
    requests: `begin, ${LOCK}, finalState, destroy`,
  },
];

const REFUSALS: readonly Row[] = [
  {
    name: "a statement that would end the transaction",
    callback: swallowing("COMMIT", "UPDATE"),
    ending: "NO_TRANSACTION(ending statement)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a guard's statement on tx",
    callback: swallowing(`SELECT 1 ${GUARD_COMMENT}`),
    ending: "NO_TRANSACTION(nesting)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a nested call",
    callback: () => refuseNesting("helper").catch(ignore),
    ending: "NO_TRANSACTION(nesting)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a cursor",
    callback: (query) => openCursor(query),
    ending: "INVALID_OPTION(cursor)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a statement that isn't awaited",
    callback: (query) => void query("UPDATE"),
    replies: { UPDATE: () => sleep(1) },
    ending: "NO_TRANSACTION(late)",
    requests: "begin, UPDATE, finalState, rollback, restore, release",
  },
  {
    name: "a statement that isn't awaited, and never ends",
    callback: (query) => void query("UPDATE"),
    replies: { UPDATE: silence },
    ending: `ROLLED_BACK(connection) < ${NO_REPLY}`,
    requests: "begin, UPDATE, destroy",
  },
  {
    name: "a statement between the callback and the commit",
    callback: (query) => void sleep(1).then(() => query("UPDATE").catch(ignore)),
    replies: { finalState: () => sleep(2) },
    ending: "NO_TRANSACTION(late)",
    requests: "begin, finalState, rollback, restore, release",
  },
  {
    name: "an ORM's transaction that stays open",
    callback: sending("BEGIN", "UPDATE"),
    ending: "NO_TRANSACTION(inner open)",
    requests: "begin, UPDATE, finalState, rollback, restore, release",
  },
  {
    name: "an ORM's second transaction",
    callback: swallowing("BEGIN", "BEGIN"),
    ending: "NO_TRANSACTION(second BEGIN)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "an ORM's rollback",
    callback: swallowing("BEGIN", "UPDATE", "ROLLBACK"),
    replies: { UPDATE: DUPLICATE },
    ending: "ROLLED_BACK(inner rollback) < duplicate",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "an ORM's rollback under an advisory lock",
    callback: sending(LOCK, "BEGIN", "ROLLBACK", "SELECT pg_advisory_unlock(1)"),
    ending: "ROLLED_BACK(inner rollback)",
    requests: `begin, ${LOCK}, destroy`,
  },
  {
    name: "an ORM's commit after a failed statement",
    callback: swallowing("BEGIN", "UPDATE", "COMMIT"),
    replies: { UPDATE: DUPLICATE, "SELECT 1": BROKEN, stateAfter: "failed", finalState: "failed" },
    ending: "ROLLED_BACK(statement) < duplicate",
    requests: "begin, UPDATE, stateAfter, SELECT 1, stateAfter, finalState, rollback, restore, release",
  },
  {
    name: "an ORM's commit after the signal has aborted",
    callback: sending("BEGIN", "UPDATE", "COMMIT"),
    replies: { UPDATE: abort },
    ending: "ROLLED_BACK(signal) < shutdown",
    requests: "begin, UPDATE, rollback, restore, release",
  },
];

const HIDDEN_COMMITS: readonly Row[] = [
  {
    name: "a result that shows the end",
    callback: swallowing("UPDATE", "INSERT"),
    replies: { UPDATE: LOOKS_ENDED, stateAfter: "ended" },
    ending: "OUTCOME_UNKNOWN(hidden commit)",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "a result that looks like the end, in a transaction that has failed",
    replies: { UPDATE: LOOKS_ENDED, stateAfter: "failed" },
    ending: "OUTCOME_UNKNOWN(hidden commit)",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "a result that looks like the end, and no answer to the question",
    replies: { UPDATE: LOOKS_ENDED, stateAfter: BROKEN },
    ending: "OUTCOME_UNKNOWN(hidden commit)",
    requests: "begin, UPDATE, stateAfter, destroy",
  },
  {
    name: "a failed statement that has ended the transaction",
    callback: (query) => query("UPDATE").catch(ignore),
    replies: { UPDATE: BROKEN, stateAfter: "ended" },
    ending: "OUTCOME_UNKNOWN(hidden commit) < broken",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "an end that only the last question shows",
    replies: { finalState: "ended" },
    ending: "OUTCOME_UNKNOWN(hidden commit)",
    requests: "begin, UPDATE, finalState, rollback, restore, release",
  },
  {
    name: "a procedure, and then a deadlock",
    callback: swallowing("CALL p()", "UPDATE"),
    replies: { UPDATE: DEADLOCK, stateAfter: "rolled-back" },
    ending: "OUTCOME_UNKNOWN(hidden commit) < deadlock",
    requests: "begin, CALL p(), UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "a procedure, and then a transaction that has failed",
    callback: (query) => query("CALL p()"),
    replies: { finalState: "failed" },
    ending: "OUTCOME_UNKNOWN(hidden commit)",
    requests: "begin, CALL p(), finalState, rollback, restore, release",
  },
  {
    name: "a procedure, and then a cut connection",
    callback: (query) => query("CALL p()"),
    replies: { "CALL p()": cut },
    ending: "OUTCOME_UNKNOWN(hidden commit) < cut",
    requests: "begin, CALL p(), destroy",
  },
  {
    name: "a procedure, and no answer to the last question",
    callback: (query) => query("CALL p()"),
    replies: { finalState: BROKEN },
    ending: "OUTCOME_UNKNOWN(hidden commit) < OUTCOME_UNKNOWN(hidden commit) < broken",
    requests: "begin, CALL p(), finalState, destroy",
  },
  {
    name: "a procedure, and then an aborted signal",
    callback: (query) => query("CALL p()"),
    replies: { finalState: abort },
    ending: "OUTCOME_UNKNOWN(hidden commit) < shutdown",
    requests: "begin, CALL p(), finalState, rollback, restore, release",
  },
];

const FAILED_COMMITS: readonly Row[] = [
  {
    name: "a refused commit",
    replies: { commit: CONFLICT },
    ending: "conflict",
    requests: "begin, UPDATE, finalState, commit, rollback, restore, release",
  },
  {
    name: "a refused commit under an advisory lock",
    callback: sending(LOCK),
    replies: { commit: CONFLICT },
    ending: "conflict",
    requests: `begin, ${LOCK}, finalState, commit, rollback, restore, release`,
  },
  {
    name: "a refused commit in a session that has ended",
    replies: { commit: CONFLICT, rollback: BROKEN },
    ending: "ROLLED_BACK(connection) < conflict",
    requests: "begin, UPDATE, finalState, commit, rollback, destroy",
  },
  {
    name: "a refused commit in a session that has ended after a procedure",
    callback: (query) => query("CALL p()"),
    replies: { commit: CONFLICT, rollback: BROKEN },
    ending: "OUTCOME_UNKNOWN(hidden commit) < conflict",
    requests: "begin, CALL p(), finalState, commit, rollback, destroy",
  },
  {
    name: "any other error of the commit",
    replies: { commit: BROKEN },
    ending: "OUTCOME_UNKNOWN(unconfirmed) < broken",
    requests: "begin, UPDATE, finalState, commit, rollback, restore, release",
  },
  {
    name: "a connection that is cut during the commit",
    replies: { commit: failing(BROKEN, cut) },
    ending: "OUTCOME_UNKNOWN(unconfirmed) < broken",
    requests: "begin, UPDATE, finalState, commit, destroy",
  },
  {
    name: "no reply to the commit",
    replies: { commit: silence },
    ending: `OUTCOME_UNKNOWN(unconfirmed) < ${NO_REPLY}`,
    requests: "begin, UPDATE, finalState, commit, destroy",
  },
];

const SEVERAL_ERRORS: readonly Row[] = [
  {
    name: "the first refusal beats later ones",
    callback: async (query) => {
      await query("COMMIT").catch(ignore);
      openCursor(query);
      await refuseNesting("helper").catch(ignore);
    },
    ending: "NO_TRANSACTION(ending statement)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a refusal beats a later cut and the end of the lease",
    callback: async (query, faults) => {
      await query("COMMIT").catch(ignore);
      faults.cut();
      faults.endLease();
    },
    ending: "NO_TRANSACTION(ending statement)",
    requests: "begin, destroy",
  },
  {
    name: "a refusal beats an earlier end of the lease",
    callback: swallowing("UPDATE", "COMMIT"),
    replies: { UPDATE: endLease },
    ending: "NO_TRANSACTION(ending statement)",
    requests: "begin, UPDATE, rollback, restore, release",
  },
  {
    name: "a cut beats a later refusal",
    callback: swallowing("UPDATE", "COMMIT"),
    replies: { UPDATE: cut },
    ending: "ROLLED_BACK(connection) < cut",
    requests: "begin, UPDATE, destroy",
  },
  {
    name: "a cut beats a later end of the lease",
    replies: {
      UPDATE: (faults) => {
        cut(faults);
        endLease(faults);
      },
    },
    ending: "ROLLED_BACK(connection) < cut",
    requests: "begin, UPDATE, destroy",
  },
  {
    name: "the end of the lease beats a later cut",
    replies: {
      UPDATE: (faults) => {
        endLease(faults);
        cut(faults);
      },
    },
    ending: "ROLLED_BACK(lease) < expired",
    requests: "begin, UPDATE, destroy",
  },
  {
    name: "a statement that isn't awaited beats an ORM's open transaction",
    callback: async (query) => {
      await query("BEGIN");
      void query("UPDATE");
    },
    replies: { UPDATE: () => sleep(1) },
    ending: "NO_TRANSACTION(late)",
    requests: "begin, UPDATE, finalState, rollback, restore, release",
  },
  {
    name: "the failure of a statement beats the lack of an await",
    callback: (query) => void query("UPDATE").catch(ignore),
    replies: { UPDATE: DUPLICATE, stateAfter: "failed", finalState: "failed" },
    ending: "ROLLED_BACK(statement) < duplicate",
    requests: "begin, UPDATE, stateAfter, finalState, rollback, restore, release",
  },
  {
    name: "the server's rollback beats an earlier refusal",
    callback: (query) => query("UPDATE").catch(ignore),
    replies: { UPDATE: () => refuseNesting("helper").catch(() => DEADLOCK), stateAfter: "rolled-back" },
    ending: "ROLLED_BACK(statement) < deadlock",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "a refusal stands if a procedure hasn't committed",
    callback: sending("CALL p()", "COMMIT"),
    ending: "NO_TRANSACTION(ending statement)",
    requests: "begin, CALL p(), finalState, rollback, restore, release",
  },
  {
    name: "a procedure's commit beats a refusal",
    callback: swallowing("CALL p()", "COMMIT"),
    replies: { finalState: "ended" },
    ending: "OUTCOME_UNKNOWN(hidden commit)",
    requests: "begin, CALL p(), finalState, rollback, restore, release",
  },
  {
    name: "a procedure that can't be checked beats a refusal",
    callback: swallowing("CALL p()", "COMMIT"),
    replies: { finalState: BROKEN },
    ending: "OUTCOME_UNKNOWN(hidden commit) < NO_TRANSACTION(ending statement)",
    requests: "begin, CALL p(), finalState, destroy",
  },
  {
    name: "a hidden commit beats the callback's error",
    callback: () => Promise.reject(MINE),
    replies: { finalState: "ended" },
    ending: "OUTCOME_UNKNOWN(hidden commit) < mine",
    requests: "begin, finalState, rollback, restore, release",
  },
  {
    name: "a hidden commit beats the driver's error",
    replies: { UPDATE: BROKEN, stateAfter: "ended" },
    ending: "OUTCOME_UNKNOWN(hidden commit) < broken",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "a refused statement beats the callback's error",
    callback: (query) => query("COMMIT").catch(() => Promise.reject(MINE)),
    ending: "NO_TRANSACTION(ending statement)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "the server's rollback beats an ORM's wrapper",
    callback: (query) => query("UPDATE").catch(wrap),
    replies: { UPDATE: DEADLOCK, stateAfter: "rolled-back" },
    ending: "ROLLED_BACK(statement) < deadlock",
    requests: "begin, UPDATE, stateAfter, rollback, restore, release",
  },
  {
    name: "an ORM's wrapper stands if the guard has failed no statement",
    callback: (query) => query("UPDATE").catch(wrap),
    replies: { UPDATE: DUPLICATE, stateAfter: "failed", finalState: "failed" },
    ending: "wrapper < duplicate",
    requests: "begin, UPDATE, stateAfter, finalState, rollback, restore, release",
  },
  {
    name: "the callback's error beats a cut that no statement has met",
    callback: async (_query, faults) => {
      faults.cut();
      throw MINE;
    },
    ending: "mine",
    requests: "begin, destroy",
  },
  {
    name: "the callback's error beats the refusal of a nested call",
    callback: () => refuseNesting("helper").catch(wrap),
    ending: "wrapper < NO_TRANSACTION(nesting)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "the callback's error beats a refusal that comes after it",
    callback: (query) => Promise.all([Promise.reject(MINE), query("UPDATE"), query("COMMIT")]),
    replies: { UPDATE: () => sleep(1) },
    ending: "mine",
    requests: "begin, UPDATE, rollback, restore, release",
  },
  {
    name: "the callback's report of completed work beats a refusal",
    callback: (query) => query("COMMIT").catch(() => wrap(new OutcomeUnknownError("b"))),
    ending: "wrapper < OUTCOME_UNKNOWN",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "the error behind an ORM's rollback beats the refusals that follow",
    callback: async (query) => {
      await swallowing("BEGIN", "ROLLBACK", "UPDATE")(query);
      throw MINE;
    },
    ending: "mine",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "an ORM's rollback beats a wrapper of that rollback's error",
    callback: (query) => sending("BEGIN", "ROLLBACK", "UPDATE")(query).catch(wrap),
    ending: "ROLLED_BACK(inner rollback)",
    requests: "begin, rollback, restore, release",
  },
  {
    name: "a refusal before an ORM's rollback beats the callback's error",
    callback: async (query) => {
      await swallowing("BEGIN", "DROP TABLE t", "ROLLBACK")(query);
      throw MINE;
    },
    ending: "NO_TRANSACTION(ending statement)",
    requests: "begin, rollback, restore, release",
  },
];

describe.for<[string, readonly Row[]]>([
  ["it commits after", COMMITS],
  ["its callback never runs after", BEFORE_THE_CALLBACK],
  ["it rolls back after", FAILURES],
  ["it refuses to commit after", REFUSALS],
  ["a statement may have committed it after", HIDDEN_COMMITS],
  ["it fails at the commit with", FAILED_COMMITS],
  ["of several errors,", SEVERAL_ERRORS],
])("%s", ([, rows]) => {
  test.for(rows.map((row) => [row.name, row] as const))("%s", async ([, { ending, requests, ...scene }]) => {
    expect(await playTransaction(scene)).toMatchObject({ ending, requests });
  });
});

test.for<[string, Scene, string]>([
  ["a commit", {}, "NO_TRANSACTION(late)"],
  ["a callback that throws", { callback: () => Promise.reject(MINE) }, "NO_TRANSACTION(late)"],
  ["an unconfirmed commit", { replies: { commit: BROKEN } }, "NO_TRANSACTION(late)"],
  ["a refusal", { callback: sending("COMMIT") }, "NO_TRANSACTION(ending statement)"],
  ["a commit and a lost connection", { replies: { restore: BROKEN } }, "ROLLED_BACK(connection) < broken"],
])("a statement on tx is refused after %s", async ([, scene, lateStatement]) => {
  expect(await playTransaction(scene)).toMatchObject({ lateStatement });
});

test.for<[string, Record<string, Reply>, string[]]>([
  ["is told of a rollback after its signal", { UPDATE: abort }, ["ROLLED_BACK(signal) < shutdown"]],
  ["is told of a refused commit after its signal", { commit: failing(CONFLICT, abort) }, ["conflict"]],
  ["isn't told of a rollback without its signal", { commit: CONFLICT }, []],
  ["isn't told of an unconfirmed commit", { commit: failing(BROKEN, abort) }, []],
  ["isn't told of a hidden commit", { UPDATE: abort, finalState: "ended" }, []],
])("a leader %s", async ([, replies, toldLeader]) => {
  expect(await playTransaction({ replies })).toMatchObject({ toldLeader });
});

test.for<[string, Record<string, Reply>, string]>([
  ["goes ahead after the commit", {}, "went ahead"],
  ["is refused after a refused commit", { commit: CONFLICT }, "NO_TRANSACTION(nesting)"],
  ["is refused after an unconfirmed commit", { commit: BROKEN }, "NO_TRANSACTION(nesting)"],
])("a helper that the callback has left behind %s", async ([, replies, expected]) => {
  let helper: Promise<string> | undefined;
  const callback = (): void => {
    helper = sleep(1)
      .then(() => refuseNesting("helper"))
      .then(() => "went ahead", describeError);
  };
  await playTransaction({ callback, replies: { finalState: () => sleep(2), ...replies } });
  expect(await helper).toBe(expected);
});

// Callbacks

function sending(...statements: readonly string[]): (query: Query) => Promise<void> {
  return async (query) => {
    for (const statement of statements) await query(statement);
  };
}

function swallowing(...statements: readonly string[]): (query: Query) => Promise<void> {
  return async (query) => {
    for (const statement of statements) await query(statement).catch(ignore);
  };
}

function openCursor(query: Query): void {
  expect(() => query({ submit: ignore })).toThrow("a statement that returns a promise");
}

function wrap(cause: unknown): never {
  throw new Error("wrapper", { cause });
}

function ignore(): void {}

// Replies

function cut(faults: Faults): void {
  faults.cut();
}

function abort(faults: Faults): void {
  faults.abort();
}

function endLease(faults: Faults): void {
  faults.endLease();
}

function failing(error: Error, fault: (faults: Faults) => void): Reply {
  return (faults) => {
    fault(faults);
    return error;
  };
}

function silence(): Promise<never> {
  return new Promise(ignore);
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms));
}
