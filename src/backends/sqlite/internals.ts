/** What the adapter uses of SQLite's drivers beyond their documented API. See docs/internals/adapters.md. */
import { ifAvailable } from "./host.js";

interface OpenDatabase {
  prepare(sql: string): object;
  close(): unknown;
}

/** We can't see better-sqlite3's `nativeBinding`, but each addon has its own class of statements. */
export function opensOtherCopy(Database: new (path: string) => OpenDatabase, client: OpenDatabase): boolean {
  const classOf = (database: OpenDatabase): unknown => Object.getPrototypeOf(database.prepare("SELECT 1"));
  // If it can't open anything, the first request reports why.
  const other = ifAvailable(() => new Database(":memory:"));
  try {
    return other !== undefined && classOf(other) !== classOf(client);
  } finally {
    other?.close();
  }
}
