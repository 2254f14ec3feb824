/**
 * Reads and advances the marks in MySQL and MariaDB. Each step is one statement, for any number of keys.
 *
 * A key has two rows in the table: its mark, and its revision, which grows with every guarded transaction.
 * Hosts of version 0.4.0 compare revisions to notice an old snapshot, because InnoDB writes no new version of
 * a mark that doesn't change. A revision is never below the token and stays close to it, so pruning by age
 * removes both rows.
 */
import { createHash } from "node:crypto";
import {
  InvalidOptionError,
  MarkCorruptError,
  MarkTableMissingError,
  StaleTokenError,
} from "../../core/errors/errors.js";
import { tokenIn } from "../../core/protocol/token.js";
import { blockedError, type CheckedLease, type CheckedLeases } from "../shared/lease.js";
import {
  findNested,
  labeledIn,
  MARK_LABEL,
  resultOf,
  tableIn,
  unconfirmedError,
  type FoundTable,
  type Queryable,
} from "../sql/query-result.js";
import { OldSnapshotError } from "../shared/rejection.js";
import { isOf } from "../shared/server-error.js";
import type { SqlSettings } from "../sql/sql-guard.js";

/** The marks of one lease, as one transaction sees them. @internal */
export interface Marks {
  readonly tx: Queryable;
  readonly leases: CheckedLeases;
  readonly settings: SqlSettings;
}

/** The values of rows, by their primary keys in hexadecimal digits. */
type Rows = ReadonlyMap<string, bigint>;
type Row = readonly [id: string, value: bigint];

/** @internal */
export const LOCK_WAIT_TIMEOUT = 1205;
/** @internal */
export const CHANGED_SINCE_SNAPSHOT = 1020;
/** @internal */
export const NO_SUCH_TABLE = 1146;
const DATA_OUT_OF_RANGE = 1690;
const NO_SUCH_DATABASE = 1049;

const FIND_BLOCKER =
  "Retry in a new transaction. To see who blocks it, have an administrator run this while it waits: " +
  "SELECT waiting_pid, blocking_pid, waiting_query FROM sys.innodb_lock_waits";

/** Starts the id of a revision. No key contains this byte, because it isn't valid in UTF-8. */
const REVISION_PREFIX = "FF";
const IS_REVISION = `k >= X'${REVISION_PREFIX}'`;
/** Fails the statement. An overflow is an error under every sql_mode. */
const FAIL = "GREATEST(token, 1) + 18446744073709551615";

// The value that a row gets if it exists. The server locks the row before it computes that from its newest
// version, so the check and the write are atomic. `VALUES(token)` is the value that the statement lists.
const ADVANCE =
  `CASE WHEN ${IS_REVISION} THEN GREATEST(token + 1, VALUES(token)) ` +
  `WHEN token <= VALUES(token) THEN VALUES(token) ELSE ${FAIL} END`;

/**
 * Locks and advances the marks, and takes no snapshot. Returns the server's status flags, unless a pool or an
 * ORM hides them. @internal
 */
export async function advanceMarks(marks: Marks): Promise<number | undefined> {
  try {
    return await upsert(marks);
  } catch (error) {
    if (!isOf(error, DATA_OUT_OF_RANGE)) throw error;
    // The error doesn't say which key is stale. Inside a transaction, the failed statement has left that row
    // locked. Outside one, its mark may have advanced further.
    refuseStale(marks, await readNewestMarks(marks));
    throw new MarkCorruptError(marks.leases[0].key, tableOf(marks.settings), error);
  }
}

const ENGINE_LABEL = "quorum-lock: engine ";
/** Stands for the engine of a view, for which the catalog names none. */
const VIEW = "none";

/**
 * Makes InnoDB join the transaction, by opening the table of marks. It locks no row. On MySQL, it may take a
 * snapshot, because the catalog is stored in InnoDB.
 *
 * It refuses a table of any other engine. MyISAM never joins a transaction, so every check would look late.
 * MariaDB's Aria does join, and its rollback would let a late check pass.
 *
 * @internal
 */
export async function joinInnodb(marks: Marks): Promise<void> {
  const { call, schema, name } = marks.settings;
  const table = tableOf(marks.settings);
  const result = await run(
    marks,
    `SELECT CAST(CONCAT('${ENGINE_LABEL}', COALESCE(MAX(ENGINE), '${VIEW}')) AS CHAR) AS found ` +
      `FROM information_schema.TABLES WHERE TABLE_SCHEMA = '${schema}' AND TABLE_NAME = '${name}' ` +
      `AND NOT EXISTS (SELECT 1 FROM ${table} WHERE FALSE)`,
  );

  const engine = labeledIn(result, ENGINE_LABEL);
  if (engine === undefined) throw unconfirmedError(call);
  if (engine === "InnoDB") return;

  const message =
    engine === VIEW
      ? `the guard's table ${table} is a view, whose engine is unknown. Name the InnoDB table behind it instead`
      : `the guard's table ${table} uses ${engine} instead of InnoDB, so it can't protect a transaction. ` +
        `Run: ALTER TABLE ${table} ENGINE=InnoDB;`;
  throw new InvalidOptionError({ call, name: "table" }, "an InnoDB table", `${schema}.${name}`, message);
}

function refuseStale({ leases, settings }: Marks, stored: Rows): void {
  for (const lease of leases) {
    const { key, token } = lease;
    const highest = tokenIn(stored.get(markIdOf(lease)) ?? token);
    if (highest === undefined) throw new MarkCorruptError(key, tableOf(settings));
    const todo = "roll the transaction back, because the database keeps it open";
    if (highest > token) throw new StaleTokenError(key, { token, highest, todo });
  }
}

/** @internal */
export function oldSnapshotError({ leases }: Marks, cause: unknown): Error {
  const why = "its transaction took a snapshot before the last guarded commit, and would read old data";
  const todo = "Roll back, and repeat the transaction. Make the check its first statement, if it isn't yet";
  return new OldSnapshotError(leases[0].key, { what: "was refused", why, todo }, cause);
}

/**
 * The server locks the rows in the order in which they are listed. Tokens are inlined, because MySQL may
 * compare a bound string with a number as doubles.
 */
async function upsert(marks: Marks): Promise<number | undefined> {
  const values = rowsOf(marks.leases).map(([id, value]) => `(X'${id}', ${value})`);
  const statement = `INSERT INTO ${tableOf(marks.settings)} (k, token) VALUES ${values.join(", ")} ON DUPLICATE KEY UPDATE token = ${ADVANCE}`;
  return findNested(await run(marks, statement), statusOf);
}

const LABELED_ROW = new RegExp(`^${MARK_LABEL}([0-9A-F]+) (-?\\d+)$`);

/** Only for a transaction that is about to roll back, because this may lock more rows than it reads. */
async function readNewestMarks(marks: Marks): Promise<Rows> {
  const ids = marks.leases.map(markIdOf);
  const result = await run(
    marks,
    `SELECT CAST(CONCAT('${MARK_LABEL}', HEX(k), ' ', token) AS CHAR) AS mark ` +
      `FROM ${tableOf(marks.settings)} FORCE INDEX (PRIMARY) WHERE k IN (${ids.map((id) => `X'${id}'`).join(", ")}) ` +
      // Otherwise a session's `sql_select_limit` would hide rows.
      `LIMIT ${ids.length} FOR UPDATE`,
  );

  const rows = new Map<string, bigint>();
  findNested(result, (text) => {
    const [, id, value] = (typeof text === "string" && LABELED_ROW.exec(text)) || [];
    if (id !== undefined && value !== undefined) rows.set(id, BigInt(value));
    return undefined;
  });
  return rows;
}

async function run({ tx, leases, settings }: Marks, statement: string): Promise<unknown> {
  const waitSeconds = Math.ceil(settings.waitMs / 1000);
  // Only MariaDB reads this comment.
  const limit = `/*M! SET STATEMENT innodb_lock_wait_timeout = LEAST(@@innodb_lock_wait_timeout, ${waitSeconds}) FOR */`;
  try {
    return await resultOf(settings.call, tx, `${limit} ${statement}`);
  } catch (error) {
    if (isOf(error, LOCK_WAIT_TIMEOUT)) throw blockedError(leases, FIND_BLOCKER, error);
    if (!isOf(error, NO_SUCH_TABLE, NO_SUCH_DATABASE)) throw error;

    // If the search fails too, the missing table is still the error to report.
    const found = await findTable(tx, settings).catch(() => undefined);
    const remedies = { statement: schemaOf(settings), existingTable: found?.name };
    throw new MarkTableMissingError(tableOf(settings), remedies, error);
  }
}

/** A revision is only locked after its mark, so the order of the marks still prevents deadlocks. */
function rowsOf(leases: CheckedLeases): readonly Row[] {
  return [markIdOf, revisionIdOf].flatMap((idOf) =>
    leases.map((lease): Row => [idOf(lease), BigInt(lease.token)]),
  );
}

/** Hexadecimal digits need no escaping and do not depend on the character set. */
function markIdOf({ key }: CheckedLease): string {
  return Buffer.from(key).toString("hex").toUpperCase();
}

/** A hash, because the longest key leaves no room for a prefix. */
function revisionIdOf({ key }: CheckedLease): string {
  return REVISION_PREFIX + createHash("sha256").update(key).digest("hex").toUpperCase();
}

/** The status flags of an OK packet. Undefined for any other value. @internal */
export function statusOf(value: unknown): number | undefined {
  const { serverStatus, affectedRows } = Object(value) as Record<string, unknown>;
  return typeof serverStatus === "number" && affectedRows !== undefined ? serverStatus : undefined;
}

/** @internal */
export function tableOf({ schema, name }: SqlSettings): string {
  return schema === undefined ? `\`${name}\`` : `\`${schema}\`.\`${name}\``;
}

/** @internal */
export function schemaOf(settings: SqlSettings): string {
  // Keys are bytes, since in many collations "a" equals "A" and "ä".
  return `CREATE TABLE IF NOT EXISTS ${tableOf(settings)} (k VARBINARY(512) PRIMARY KEY, token BIGINT NOT NULL) ENGINE=InnoDB;`;
}

/** It only sees the tables on which the user has some privilege. @internal */
export async function findTable(
  tx: Queryable,
  { schema, name }: SqlSettings,
): Promise<FoundTable | undefined> {
  const isOurs = `TABLE_SCHEMA = ${schema === undefined ? "DATABASE()" : `'${schema}'`}`;
  return tableIn(
    await tx.query(
      `SELECT CAST(CONCAT(IF(${isOurs}, 'our', 'other'), ' table ', TABLE_SCHEMA, '.', TABLE_NAME) AS CHAR) AS found ` +
        `FROM information_schema.TABLES WHERE TABLE_NAME = '${name}' ORDER BY ${isOurs} DESC, TABLE_SCHEMA LIMIT 1`,
    ),
  );
}
