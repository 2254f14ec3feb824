/** One bug for each condition in a guard. */
import { byProperty, bySimulation, byTest, edit, editString, type Bug } from "../bug.js";

const MEMORY = "src/guard/memory";
const HTTP = "src/guard/http";
const REDIS = "src/guard/redis";
const POSTGRES = "src/guard/postgres";
const MYSQL = "src/guard/mysql";
const MYSQL_CHECK = "src/guard/mysql/mysql-check";
const MYSQL_MARKS = "src/guard/mysql/mysql-marks";
const RUN_TRANSACTION = "src/guard/sql/run-transaction";
const TRANSACTION_LIFE = "src/guard/sql/transaction-life";
const TRANSACTION_ERRORS = "src/guard/sql/transaction-errors";
const POSTGRES_SQL = "src/guard/postgres/postgres-sql";
const MYSQL_SQL = "src/guard/mysql/mysql-sql";
const MONGODB = "src/guard/mongodb";

const MEMORY_UNIT_TEST = "test/unit/guard/memory.test.ts";
const HTTP_UNIT_TEST = "test/unit/guard/http.test.ts";
const STATEMENT_LIST_TEST = "test/unit/guard/sql/statement-list.test.ts";
const MEMORY_TEST = "test/integration/guards/memory.slow.test.ts";
const HTTP_TEST = "test/integration/guards/http.slow.test.ts";
const REDIS_TEST = "test/integration/guards/redis.slow.test.ts";
const REDIS_CORE_TEST = "test/integration/guards/redis.test.ts";
const POSTGRES_TEST = "test/integration/guards/postgres.slow.test.ts";
const MYSQL_TEST = "test/integration/guards/mysql.slow.test.ts";
const ORMS_TEST = "test/integration/guards/orms.slow.test.ts";
const POSTGRES_CORE_TEST = "test/integration/guards/postgres.test.ts";
const HIDDEN_COMMITS_TEST = "test/integration/guards/hidden-commits.nightly.test.ts";
const MONGODB_TEST = "test/integration/guards/mongodb.slow.test.ts";

export const GUARD_BUGS: readonly Bug[] = [
  {
    name: "the guard lets every write pass",
    edits: [edit(MEMORY, "if (highest !== undefined && token < highest)", "if (false)")],
    caughtBy: bySimulation("long-delays", ["stale writes"], { worlds: 100, isAlone: true }),
  },
  {
    name: "memoryGuard: an ended lease passes",
    edits: [edit(MEMORY, "refuseEnded(lease, leases[0].key);", "")],
    caughtBy: byTest(MEMORY_UNIT_TEST, "refuses a lease that has ended"),
  },
  {
    name: "memoryGuard: only the first two keys are checked",
    edits: [edit(MEMORY, "of leases) { const highest", "of leases.slice(0, 2)) { const highest")],
    caughtBy: byTest(MEMORY_UNIT_TEST, "checks every key of a lease on five"),
  },
  {
    name: "memoryGuard: a stale token passes",
    edits: [edit(MEMORY, "highest !== undefined && token < highest", "false")],
    caughtBy: byTest(MEMORY_TEST, "no stale holder writes and no current holder is refused, with eight"),
  },
  {
    name: "memoryGuard: an equal token is rejected",
    edits: [edit(MEMORY, "token < highest", "token <= highest")],
    caughtBy: byTest(MEMORY_TEST, "no stale holder writes and no current holder is refused, with eight"),
  },
  {
    name: "memoryGuard: the mark doesn't advance",
    edits: [edit(MEMORY, "marks.set(key, token);", "marks.set(key, marks.get(key) ?? token);")],
    caughtBy: byTest(MEMORY_TEST, "no stale holder writes and no current holder is refused, with eight"),
  },
  {
    name: "leaseFromHeaders: a malformed key passes",
    edits: [edit(HTTP, "if (key === undefined) {", "if (false) {")],
    caughtBy: byTest(HTTP_TEST, "get 400"),
  },
  {
    name: "leaseFromHeaders: a malformed token passes",
    edits: [edit(HTTP, "if (token === undefined) {", "if (false) {")],
    caughtBy: byTest(HTTP_TEST, "get 400"),
  },
  {
    name: "leaseFromHeaders: the first of two headers counts",
    edits: [edit(HTTP, 'given.join(", ")', "String(given[0])")],
    caughtBy: byTest(HTTP_UNIT_TEST, "a repeated"),
  },
  {
    name: "redisGuard: a lease that ends after its nonce writes",
    edits: [
      edit(
        REDIS,
        "await refuseEndedOrStale(lease, first.key, () => evaluate(SPEND_AND_COMPARE, write, leases));",
        "",
      ),
    ],
    caughtBy: byTest(REDIS_CORE_TEST, "ends between the two requests"),
  },
  {
    name: "redisGuard: a token with fewer digits passes",
    edits: [edit(REDIS, "#seen > #mine or", "")],
    caughtBy: byTest(REDIS_CORE_TEST, "are exact and compared as numbers"),
  },
  {
    name: "redisGuard: a stale token of the same length passes",
    edits: [edit(REDIS, "or #seen == #mine and seen > mine", "")],
    caughtBy: byTest(REDIS_TEST, "no stale holder writes and no current holder is refused, with eight"),
  },
  {
    name: "redisGuard: tokens of different lengths are compared as text",
    edits: [edit(REDIS, "#seen == #mine and", "")],
    caughtBy: byTest(REDIS_CORE_TEST, "are exact and compared as numbers"),
  },
  {
    name: "redisGuard: an equal token is rejected",
    edits: [edit(REDIS, "and seen > mine", "and seen >= mine")],
    caughtBy: byTest(REDIS_TEST, "no stale holder writes and no current holder is refused, with eight"),
  },
  {
    name: "redisGuard: a corrupt mark is overwritten",
    edits: [edit(REDIS, "if seen and not string.find(seen, '^%d+$') then", "if false then")],
    caughtBy: byTest(REDIS_CORE_TEST, "a malformed mark is refused with its own error"),
  },
  {
    name: "redisGuard: only the first two keys are checked",
    edits: [
      edit(
        REDIS,
        "for position, fence in ipairs(fences)",
        "for position, fence in ipairs({fences[1], fences[2]})",
      ),
    ],
    caughtBy: byTest(REDIS_TEST, "checks every key of a lease on five"),
  },
  {
    name: "redisGuard: only the first two marks advance",
    edits: [edit(REDIS, "for _, fence in ipairs(fences)", "for _, fence in ipairs({fences[1], fences[2]})")],
    caughtBy: byTest(REDIS_TEST, "checks every key of a lease on five"),
  },
  {
    name: "redisGuard: a resent write runs again",
    edits: [edit(REDIS, "redis.call('ZREM',", "redis.call('ZSCORE',")],
    caughtBy: byTest(REDIS_TEST, "a write whose reply is lost is applied once"),
  },
  {
    name: "redisGuard: the mark doesn't advance",
    edits: [edit(REDIS, "mark, mine) else", "mark, mine, 'NX') else")],
    caughtBy: byTest(REDIS_TEST, "no stale holder writes and no current holder is refused, with eight"),
  },
  {
    name: "checkPostgresToken: an ended lease passes",
    edits: [edit(POSTGRES, "refuseEnded(lease, leases[0].key);", "")],
    caughtBy: byTest(POSTGRES_TEST, "the check refuses a lease that has ended"),
  },
  {
    name: "checkPostgresToken: an ambiguous table passes",
    edits: [
      edit(
        POSTGRES,
        "await refuseAmbiguousTable(undefined, target, () => findAmbiguity(checked, target));",
        "",
      ),
    ],
    caughtBy: byTest(POSTGRES_TEST, "a tenant with its own schema"),
  },
  {
    name: "checkPostgresToken: only the first two keys are checked",
    edits: [edit(POSTGRES, "await advance(leases, target);", "await advance(leases.slice(0, 2), target);")],
    caughtBy: byTest(POSTGRES_TEST, "the check covers every key of a lease on five"),
  },
  {
    name: "checkPostgresToken: a stale token passes",
    edits: [edit(POSTGRES, "ELSE ${stale} END", "ELSE marks.token END")],
    caughtBy: byTest(POSTGRES_TEST, "a stale transaction that waits for a newer one is refused when the"),
  },
  {
    name: "checkPostgresToken: an equal token is rejected",
    edits: [edit(POSTGRES, "OPERATOR(pg_catalog.<=)", "OPERATOR(pg_catalog.<)")],
    caughtBy: byTest(POSTGRES_TEST, "a newer holder waits for the transaction of the older one, and then"),
  },
  {
    name: "checkPostgresToken: the mark doesn't advance",
    edits: [edit(POSTGRES, "THEN EXCLUDED.token", "THEN marks.token")],
    caughtBy: byTest(POSTGRES_TEST, "a stale transaction with a snapshot from before the hand-over is"),
  },
  {
    name: "checkPostgresToken: the server needn't confirm the token",
    edits: [edit(POSTGRES, "count !== String(leases.length)", "false")],
    caughtBy: byTest(POSTGRES_TEST, "a wrapper that only builds its statement is rejected"),
  },
  {
    name: "checkPostgresToken: an equal token doesn't rewrite the row",
    edits: [edit(POSTGRES, "`RETURNING 1", "`WHERE marks.token <> EXCLUDED.token RETURNING 1")],
    caughtBy: byTest(POSTGRES_TEST, "a newer holder waits for the transaction of the older one, and then"),
  },
  {
    name: "checkPostgresToken: it runs outside a transaction",
    edits: [edit(POSTGRES, "await checked.query(`LOCK", "String(`LOCK")],
    caughtBy: byTest(POSTGRES_TEST, "refuses outside of a transaction, and changes nothing"),
  },
  {
    name: "checkMysqlToken: only the first two keys are checked",
    edits: [
      edit(
        MYSQL,
        "withPromises(connection), leases,",
        "withPromises(connection), leases: leases.slice(0, 2),",
      ),
    ],
    caughtBy: byTest(MYSQL_TEST, "the check covers every key of a lease on five"),
  },
  {
    name: "checkMysqlToken: a service uses its own table beside one that it can't see",
    edits: [edit(MYSQL, "await checkTableName(connection);", "")],
    caughtBy: byTest(MYSQL_TEST, "a user with access to a second database must name its table"),
  },
  {
    name: "checkMysqlToken: the check uses the table in the connection's default database",
    edits: [edit(MYSQL, "settings.schema === undefined", "false")],
    caughtBy: byTest(MYSQL_TEST, "a user with access to a second database must name its table"),
  },
  {
    name: "checkMysqlToken: an ended lease passes",
    edits: [edit(MYSQL, "refuseEnded(lease, leases[0].key);", "")],
    caughtBy: byTest(MYSQL_TEST, "the check refuses a lease that has ended"),
  },
  {
    name: "checkMysqlToken: a value hides a commit",
    edits: [edit(MYSQL, "hasRawSql(args) ?", "false ?")],
    caughtBy: byTest(MYSQL_TEST, "toSqlString"),
  },
  {
    name: "mysqlGuard: the isolation level stays on the connection",
    edits: [edit(MYSQL, "`SET TRANSACTION ISOLATION", "`SET SESSION TRANSACTION ISOLATION")],
    caughtBy: byTest(MYSQL_TEST, "the level applies to one transaction"),
  },
  {
    name: "the steps of checkMysqlToken: it runs outside a transaction",
    edits: [
      edit(
        MYSQL_CHECK,
        "`ROLLBACK TO ${SAVEPOINT}`)) throw new NoTransactionError(CALL);",
        "`ROLLBACK TO ${SAVEPOINT}`)) return;",
      ),
    ],
    caughtBy: byTest(MYSQL_TEST, "refuses outside of a transaction through"),
  },
  {
    name: "the steps of checkMysqlToken: a read fixes the snapshot",
    edits: [
      edit(
        MYSQL_CHECK,
        "const status =",
        'await tx.query("SELECT k FROM quorum_lock_marks"); const status =',
      ),
    ],
    caughtBy: byTest(MYSQL_TEST, "leaves its mark locked, and no snapshot"),
  },
  {
    name: "the steps of checkMysqlToken: a late check passes",
    edits: [edit(MYSQL_CHECK, "after.rollbacks <= before.rollbacks", "false")],
    caughtBy: byTest(MYSQL_TEST, "a late check is refused"),
  },
  {
    name: "the steps of checkMysqlToken: an earlier transaction's rollback counts",
    edits: [edit(MYSQL_CHECK, "after.rollbacks <= before.rollbacks", "after.rollbacks === 0")],
    caughtBy: byTest(MYSQL_TEST, "a late check is refused"),
  },
  {
    name: "the steps of checkMysqlToken: it silently undoes another statement",
    edits: [edit(MYSQL_CHECK, "after.statements - before.statements > ownStatements", "false")],
    caughtBy: byTest(MYSQL_TEST, "of the check fails the check"),
  },
  {
    name: "the steps of checkMysqlToken: a swallowed error counts as success",
    edits: [edit(MYSQL_CHECK, "after.changedRows <= 0", "false")],
    caughtBy: byTest(MYSQL_TEST, "a late check doesn't pass through a wrapper"),
  },
  {
    name: "MySQL's marks: a table of another engine passes",
    edits: [edit(MYSQL_MARKS, 'engine === "InnoDB"', "true")],
    caughtBy: byTest(MYSQL_TEST, "a table of marks in"),
  },
  {
    name: "MySQL's marks: a stale token passes",
    edits: [edit(MYSQL_MARKS, "THEN VALUES(token) ELSE ${FAIL} END", "THEN VALUES(token) ELSE token END")],
    caughtBy: byTest(MYSQL_TEST, "commits, rolls back, rejects a stale holder"),
  },
  {
    name: "MySQL's marks: an equal token is rejected",
    edits: [edit(MYSQL_MARKS, "`WHEN token <=", "`WHEN token <")],
    caughtBy: byTest(MYSQL_TEST, "a newer holder waits for the transaction of the older one, and then"),
  },
  {
    name: "MySQL's marks: the mark doesn't advance",
    edits: [edit(MYSQL_MARKS, "THEN VALUES(token) ELSE", "THEN token ELSE")],
    caughtBy: byTest(MYSQL_TEST, "a stale transaction that waits for a newer one is refused when the"),
  },
  {
    name: "MySQL's marks: a holder's second transaction leaves no trace",
    edits: [edit(MYSQL_MARKS, "GREATEST(token + 1,", "GREATEST(token,")],
    caughtBy: byTest(MYSQL_TEST, "a key's rows keep their stored format"),
  },
  {
    name: "MySQL's marks: keys are compared by a collation",
    edits: [edit(MYSQL_MARKS, "k VARBINARY(512)", "k VARCHAR(512)")],
    caughtBy: byTest(MYSQL_TEST, "all keys are stored exactly, whatever the character set of the"),
  },
  {
    name: "a guarded transaction: an ORM's unfinished transaction commits",
    edits: [edit(RUN_TRANSACTION, "if (unfinished !== undefined) this.#life.veto(unfinished);", "")],
    caughtBy: byTest(ORMS_TEST, "commits nothing"),
  },
  {
    name: "a guarded transaction: work that an ORM has rolled back commits",
    edits: [edit(RUN_TRANSACTION, "this.#life.onInnerRollback();", "")],
    caughtBy: byTest(ORMS_TEST, "its rollback fails the guarded transaction"),
  },
  {
    name: "a guarded transaction: the commit doesn't wait for returned work",
    edits: [edit(RUN_TRANSACTION, "ReturnedWork.in(result)", "ReturnedWork.in(undefined)")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "commits only after the promises that the callback returns"),
  },
  {
    name: "a guarded transaction: an advisory lock stays in the pool",
    edits: [edit(RUN_TRANSACTION, "if (this.#life.mayHoldSessionLock)", "if (false)")],
    caughtBy: byTest(ORMS_TEST, "leaves no advisory lock"),
  },
  {
    name: "a guarded transaction: an aborted transaction counts as committed",
    edits: [edit(TRANSACTION_LIFE, 'case "failed":', 'case "failed": return;')],
    caughtBy: byTest(POSTGRES_CORE_TEST, "doesn't report success if the callback swallows an error"),
  },
  {
    name: "a guarded transaction: statements wait in the driver's queue",
    edits: [
      edit(
        RUN_TRANSACTION,
        "this.#queue.then(() => this.#send(method, copies))",
        "this.#send(method, copies)",
      ),
    ],
    caughtBy: byTest(MYSQL_TEST, "sends nothing after a deadlock"),
  },
  {
    name: "a guarded transaction: statements go on after a hidden commit",
    edits: [edit(RUN_TRANSACTION, "this.#connection.mayHaveEnded(result)", "false")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "commits nothing more after a hidden COMMIT"),
  },
  {
    name: "a guarded transaction: a statement that ends the transaction is sent",
    edits: [edit(TRANSACTION_ERRORS, "refusal === undefined ?", "true ?")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "runs nothing of a list of statements"),
  },
  {
    name: "a guarded transaction: a rollback is claimed after a hidden commit",
    edits: [edit(TRANSACTION_LIFE, "||= sql.mayHideCommit", "||= false")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "commits nothing more after a hidden COMMIT"),
  },
  {
    name: "a guarded transaction: a refusal hides a procedure's commit",
    edits: [edit(TRANSACTION_LIFE, "&& !this.#mayHaveHiddenCommit", "")],
    caughtBy: byTest(MYSQL_TEST, "a later refusal doesn't hide"),
  },
  {
    name: "a guarded transaction: a list of statements counts as one plain statement",
    edits: [
      edit(TRANSACTION_LIFE, "plan.onlyStatement?.isPlain === true", "plan.onlyStatement !== undefined"),
    ],
    caughtBy: byTest(MYSQL_TEST, "doesn't report success for a query that hides a rollback"),
  },
  {
    name: "a guarded transaction: work commits after its signal has aborted",
    edits: [edit(RUN_TRANSACTION, "startCommit(this.#stop())", "startCommit(undefined)")],
    caughtBy: byTest(POSTGRES_TEST, "random programs store what their outcomes say"),
  },
  {
    name: "a guarded transaction: only the first two keys are checked",
    edits: [
      edit(
        RUN_TRANSACTION,
        "begin(this.#plan,",
        "begin({ ...this.#plan, leases: this.#plan.leases.slice(0, 2) },",
      ),
    ],
    caughtBy: byTest(POSTGRES_CORE_TEST, "checks every key of a lease on five"),
  },
  {
    name: "a guarded transaction: a nested call isn't refused",
    edits: [
      edit(
        RUN_TRANSACTION,
        "callInside(this, () => callback(this.#connection.tx(confine)))",
        "callback(this.#connection.tx(confine))",
      ),
    ],
    caughtBy: byTest(POSTGRES_CORE_TEST, "refuses a nested call"),
  },
  {
    name: "a guarded transaction: a guard passes on its tx",
    edits: [edit(TRANSACTION_ERRORS, "text.includes(GUARD_COMMENT)", "false")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "refuses a nested call"),
  },
  {
    name: "a guarded transaction: a helper that a failed callback has left behind commits",
    edits: [
      edit(
        RUN_TRANSACTION,
        "this.#announceEnd(false);",
        "this.hasCallbackSucceeded = true; this.#announceEnd(true);",
      ),
    ],
    caughtBy: byTest(POSTGRES_TEST, "random programs store what their outcomes say"),
  },
  {
    name: "a guarded transaction: a helper that wasn't awaited goes ahead of the commit",
    edits: [
      edit(
        RUN_TRANSACTION,
        "this.hasCallbackSucceeded = true;",
        "this.hasCallbackSucceeded = true; this.#announceEnd(true);",
      ),
    ],
    caughtBy: byTest(POSTGRES_CORE_TEST, "wait for the commit"),
  },
  {
    name: "a guarded transaction: a lost commit counts as rolled back",
    edits: [edit(RUN_TRANSACTION, "this.#connection.isRefusedCommit(error)", "true")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "reports a connection that is cut before the commit"),
  },
  {
    name: "PostgreSQL's SQL: comments only nest once",
    edits: [edit(POSTGRES_SQL, "start, Infinity", "start, 2")],
    caughtBy: byTest(HIDDEN_COMMITS_TEST, "PostgreSQL"),
  },
  {
    name: "PostgreSQL's SQL: a backslash never escapes",
    edits: [edit(POSTGRES_SQL, 'statementsIn(text, "with escapes")', "[]")],
    caughtBy: byTest(HIDDEN_COMMITS_TEST, "PostgreSQL"),
  },
  {
    name: "PostgreSQL's SQL: a comment doesn't end at a carriage return",
    edits: [editString(POSTGRES_SQL, String.raw`|--[^\n\r]*|`, String.raw`|--[^\n]*|`)],
    caughtBy: byTest(STATEMENT_LIST_TEST, "ends where the server ends it"),
  },
  {
    name: "MySQL's SQL: a comment ends at a carriage return",
    edits: [edit(MYSQL_SQL, String.raw`[^\n]*`, String.raw`[^\n\r]*`)],
    caughtBy: byTest(STATEMENT_LIST_TEST, "ends where the server ends it"),
  },
  {
    name: "MySQL's SQL: every server runs the same comments",
    edits: [edit(MYSQL_SQL, "[...openers].some(dependsOnServer)", "false")],
    caughtBy: byTest(HIDDEN_COMMITS_TEST, "MySQL"),
  },
  {
    name: "MySQL's SQL: a backslash always escapes",
    edits: [edit(MYSQL_SQL, "= modesThatDiffer(text)", "= []")],
    caughtBy: byTest(HIDDEN_COMMITS_TEST, "MySQL"),
  },
  {
    name: "a transaction on tx: a second one begins",
    edits: [
      edit("src/guard/sql/inner-transaction", 'this.#state === "open" ? "second BEGIN" : command', "command"),
    ],
    caughtBy: byTest(ORMS_TEST, "two at once"),
  },
  {
    name: "mongodbGuard: an ended lease updates",
    edits: [edit(MONGODB, "await refuseEndedOrStale(read.held, lease.key, compare);", "")],
    caughtBy: byTest(MONGODB_TEST, "refuses a lease that has ended"),
  },
  {
    name: "mongodbGuard: only the first two keys are checked",
    edits: [
      edit(
        MONGODB,
        "leases.find(({ key }) => key === lockKey)",
        "leases.find(({ key }, i) => key === lockKey || i === 1)",
      ),
    ],
    caughtBy: byTest(MONGODB_TEST, "checks every key of a lease on five"),
  },
  {
    name: "mongodbGuard: a stale read lowers the mark",
    edits: [edit(MONGODB, "{ $max: { [field]: token } }, wrapped", "{ $set: { [field]: token } }, wrapped")],
    caughtBy: byTest(MONGODB_TEST, "an older holder is rejected as soon as a newer one has read"),
  },
  {
    name: "mongodbGuard: a stale read passes",
    edits: [edit(MONGODB, "if (highest > token) throw", "if (false) throw")],
    caughtBy: byTest(MONGODB_TEST, "an older holder is rejected as soon as a newer one has read"),
  },
  {
    name: "mongodbGuard: a corrupt mark passes",
    edits: [edit(MONGODB, "highest === undefined || highest < token", "false")],
    caughtBy: byTest(MONGODB_TEST, '"north" is no mark, and is kept'),
  },
  {
    name: "mongodbGuard: an update ignores the mark",
    edits: [edit(MONGODB, "{ _id: id, [field]: lease.token }", "{ _id: id }")],
    caughtBy: byTest(MONGODB_TEST, "an older holder is rejected as soon as a newer one has read"),
  },
  {
    name: "mongodbGuard: an update accepts a lower mark",
    edits: [
      edit(
        MONGODB,
        "{ _id: id, [field]: lease.token }",
        "{ _id: id, [field]: { $not: { $gt: lease.token } } }",
      ),
    ],
    caughtBy: byTest(MONGODB_TEST, "no update is lost if the document loses its mark"),
  },
  {
    name: "mongodbGuard: an update may change the mark",
    edits: [edit(MONGODB, "changed.includes(field)", "false")],
    caughtBy: byTest(MONGODB_TEST, 'the update {"$set":{"fence":0}} is rejected'),
  },
  {
    name: "mongodbGuard: an update leaves the transaction",
    edits: [edit(MONGODB, "{ ...inherited, ...given }", "given")],
    caughtBy: byTest(MONGODB_TEST, "two debits in a transaction both commit, or both abort"),
  },
  {
    name: "mongodbGuard: an update joins a transaction that its read wasn't in",
    edits: [edit(MONGODB, "given !== session", "false")],
    caughtBy: byTest(MONGODB_TEST, "an update is rejected in another session than its read"),
  },
  {
    name: "mongodbGuard: unacknowledged writes are accepted",
    edits: [edit(MONGODB, "writeConcern?.w === 0", "false")],
    caughtBy: byTest(MONGODB_TEST, "arguments with which it couldn't work are rejected before anything is"),
  },
  {
    name: "mongodbGuard: a schema without the mark is accepted",
    edits: [edit(MONGODB, 'schema.path(field)?.instance !== "Number"', "false")],
    caughtBy: byTest(MONGODB_TEST, "arguments with which it couldn't work are rejected before anything is"),
  },
  {
    name: "a guard's timeout outlives its transaction",
    edits: [edit(POSTGRES, "SET LOCAL tcp_user_timeout", "SET tcp_user_timeout")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "leaves the session"),
  },
  {
    name: "a guard's own setting outlives its transaction",
    edits: [edit(POSTGRES, "SET LOCAL ${GUARDED}", "SET ${GUARDED}")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "leaves the session"),
  },
  {
    name: "a commit that PostgreSQL's shutdown has interrupted counts as rolled back",
    edits: [edit(POSTGRES, "|25P03)", "|25P03|57P01)")],
    caughtBy: byTest(POSTGRES_CORE_TEST, "pg_terminate_backend"),
  },
  {
    name: "a commit that MySQL's shutdown has interrupted counts as rolled back",
    edits: [edit(MYSQL, "isOf(error, DEADLOCK),", "isOf(error, DEADLOCK, 1053),")],
    caughtBy: byTest("test/unit/guard/mysql.test.ts", "only a deadlock"),
  },
  {
    name: "the guard never raises a mark",
    edits: [edit(MEMORY, "marks.set(key, token);", "marks.set(key, marks.get(key) ?? token);")],
    caughtBy: byProperty("no stale write is accepted", "test/simulation/properties/locks.test.ts"),
  },
];
