/** Job records in SQLite: one row each, in the table of the locks. A row serves as its own version. */
import type { Intent, JobStore, Read, Stored, Written } from "../../core/store/store.js";
import { jobRowKey, listJobRows, type ScanRows } from "../shared/sql-server.js";
import type { Row } from "./client.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly scan: ScanRows;
  readonly readRow: (
    key: Buffer,
    intent: Intent,
    decode: (row: Row) => Pick<Read<Row>, "job">,
  ) => Promise<Read<Row>>;
  readonly textIn: (row: Row) => Stored<string, Row> | undefined;
  readonly swapText: (
    key: Buffer,
    text: string,
    seen: Row | undefined,
    retainUntil?: number,
  ) => Promise<"conflict" | Written<Row>>;
}

export function createSqliteJobStore(parts: Parts): JobStore<Row> {
  const { scan, readRow, textIn, swapText } = parts;

  return {
    readJob: (job, intent) => readRow(jobRowKey(job), intent, (row) => ({ job: textIn(row) })),

    swapJob: (job, text, seen, retainUntil) => swapText(jobRowKey(job), text, seen.job?.version, retainUntil),

    listJobs: (request) => listJobRows(scan, request),
  };
}
