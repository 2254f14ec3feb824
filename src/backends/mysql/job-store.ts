/** Job records in MySQL: one row each, in the table of the locks. */
import type {
  BatchOutcome,
  Batches,
  Condition,
  Intent,
  JobStore,
  JobSwap,
  Read,
  Written,
} from "../../core/store/store.js";
import { callerOfAll, type Caller } from "../../core/store/caller.js";
import { jobRowKey, listJobRows, type ScanRows } from "../shared/sql-server.js";
import { textIn, textRow, type Rows, type Version } from "./rows.js";
import * as statements from "./statements.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly scan: ScanRows;
  readonly readRows: (keys: readonly Buffer[], intent: Intent) => Promise<Rows>;
  readonly write: (
    row: statements.Written,
    condition: statements.Condition,
    origin: string,
    caller?: Caller,
  ) => Promise<"conflict" | Written<Version>>;
  readonly writeAll: (
    rows: readonly statements.BatchRow[],
    condition: Condition<Version>,
  ) => Promise<readonly BatchOutcome<Version>[]>;
  readonly quarantineOnDisk: (seen: Read<Version>) => Promise<void>;
}

export function createMysqlJobStore(
  parts: Parts,
): JobStore<Version> & Required<Pick<Batches<Version>, "readJobs" | "swapJobs">> {
  const { scan, readRows, write, writeAll, quarantineOnDisk } = parts;

  async function readJobs(names: readonly string[], intent: Intent): Promise<Read<Version>[]> {
    const { state, rows } = await readRows(names.map(jobRowKey), intent);
    return rows.map((row) => ({ ...state, job: textIn(row) }));
  }

  function swapJobs(swaps: readonly JobSwap<Version>[]): Promise<readonly BatchOutcome<Version>[]> {
    const rows = swaps.map(({ name: job, text, seen, retainUntil }) => ({
      ...textRow(jobRowKey(job), text, retainUntil),
      changes: statements.newChanges(),
      seen: seen.job?.version,
    }));
    const [{ seen }] = swaps as readonly [JobSwap<Version>];
    return writeAll(rows, { seen, underMetadata: false, caller: callerOfAll(swaps) });
  }

  return {
    readJobs,
    swapJobs,

    readJob: async (job, intent) => (await readJobs([job], intent))[0] as Read<Version>,

    async swapJob(job, text, seen, retainUntil, caller) {
      await quarantineOnDisk(seen);
      return write(
        textRow(jobRowKey(job), text, retainUntil),
        { row: seen.job?.version, metadata: undefined },
        seen.origin,
        caller,
      );
    },

    listJobs: (request) => listJobRows(scan, request),
  };
}
