/** Job records in PostgreSQL: one row each, in the table of the locks. */
import type { Batches, Intent, JobStore, JobSwap, Read, Swapped, Written } from "../../core/store/store.js";
import { callerOfAll, type Caller } from "../../core/store/caller.js";
import { jobRowKey, listJobRows, type ScanRows } from "../shared/sql-server.js";
import type { Pool } from "../connection/pool.js";
import { isRowLocked, type LockedRows } from "../shared/locked-rows.js";
import type { PostgresPooledConnection } from "./connection.js";
import { isRolledBack } from "./fast-path.js";
import { FLUSH, microsOf, NEVER, textIn, type Rows, type Version } from "./rows.js";
import type { Statements } from "./statements.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly pool: Pool<PostgresPooledConnection>;
  readonly lockedRows: LockedRows<PostgresPooledConnection>;
  readonly statements: () => Statements;
  readonly scan: ScanRows;
  readonly readRows: (
    connection: PostgresPooledConnection,
    keys: readonly Buffer[],
    intent: Intent,
  ) => Promise<Rows>;
  readonly write: (
    statement: "put",
    values: readonly unknown[],
    origin: string,
    caller?: Caller,
  ) => Promise<Swapped>;
}

export function createPostgresJobStore(
  parts: Parts,
): JobStore<Version> & Required<Pick<Batches<Version>, "readJobs" | "swapJobs">> {
  const { pool, lockedRows, statements, scan, readRows, write } = parts;

  async function readJobs(names: readonly string[], intent: Intent): Promise<Read<Version>[]> {
    const { state, rows } = await pool.use(
      (connection) => readRows(connection, names.map(jobRowKey), intent),
      intent.caller,
    );
    return rows.map((row) => ({ ...state, job: textIn(row) }));
  }

  /** One statement, and so one commit. Each row keeps its own condition. */
  function swapJobs(
    swaps: readonly JobSwap<Version>[],
  ): Promise<readonly (Written<Version> | "conflict" | "skipped")[]> {
    const keys = swaps.map(({ name }) => jobRowKey(name));
    const values = [
      keys,
      swaps.map(({ text }) => text),
      swaps.map(({ seen }) => seen.job?.version ?? null),
      swaps.map(({ retainUntil }) => jobRetentionMicros(retainUntil)),
    ];

    return pool.use(async (connection) => {
      // On another server, the same version means something else.
      if (swaps[0]?.seen.origin !== connection.origin) return swaps.map(() => "conflict");
      try {
        const rows = await lockedRows.change(connection, keys, () =>
          connection.run(statements().putJobs, values),
        );
        const written = new Map(rows.map(([key, version]) => [key, { version: version ?? "" }]));
        return keys.map((key) => written.get(key.toString("hex")) ?? "conflict");
      } catch (error) {
        if (!isRolledBack(error) || isRowLocked(error)) throw error;
        return swaps.map(() => "skipped");
      }
    }, callerOfAll(swaps));
  }

  return {
    readJobs,
    swapJobs,

    readJob: async (name, intent) => (await readJobs([name], intent))[0] as Read<Version>,

    async swapJob(name, text, seen, retainUntil, caller) {
      const [outcome = "skipped"] = await swapJobs([{ name, text, seen, retainUntil, caller }]);
      if (outcome !== "skipped") return outcome;
      // This write follows a table that has moved, and reports errors.
      return write(
        "put",
        [
          jobRowKey(name),
          text,
          null,
          0,
          0,
          jobRetentionMicros(retainUntil),
          seen.job?.version,
          null,
          null,
          FLUSH,
        ],
        seen.origin,
        caller,
      );
    },

    listJobs: (request) => listJobRows(scan, request),
  };
}

function jobRetentionMicros(retainUntil: number | undefined): number {
  return retainUntil === undefined ? NEVER : microsOf(retainUntil);
}
