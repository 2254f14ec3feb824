/**
 * The database in a client's URL doesn't select its locks, as it does on other stores. So
 * `mongodb://HOST/shop_staging` and `mongodb://HOST/shop` would share them unawares, and staging could take
 * production's turn at a job. Moving the locks there would part them from the clients that are running. So
 * the client that sets up a blank server records its URL's database, and clients with another are refused.
 *
 * The name is a field beside the metadata record's text. Older clients leave it alone, and a data loss takes
 * it with the membership.
 */
import { BackendError, formatValue } from "../../core/errors/errors.js";
import { appendToUrl } from "../../core/errors/remedies.js";
import { parseMetadata } from "../../core/protocol/metadata-format.js";
import type { Found } from "./client.js";

export interface DatabaseChoice {
  readonly name: string;
  /** The database of the locks. */
  readonly database: string;
  /** The user has set `database`, and so knows who shares it. */
  readonly isExplicit: boolean;
  /** The database that the client's URL names, if any. */
  readonly urlDatabase: string | undefined;
}

/** A URL names these to log in, so they say nothing about the application. */
const LOGIN_DATABASES: ReadonlySet<string> = new Set(["admin", "$external"]);

/** Undefined unless the URL names an application's database. */
export function applicationDatabaseOf({ urlDatabase }: DatabaseChoice): string | undefined {
  return urlDatabase === undefined || LOGIN_DATABASES.has(urlDatabase) ? undefined : urlDatabase;
}

/** Throws `BACKEND_METADATA_MISMATCH` if the metadata document records another database than the client's. */
export function rejectOtherDatabase({ urlDatabase: theirs }: Found, choice: DatabaseChoice): void {
  const { name: backend, database, isExplicit } = choice;
  const ours = applicationDatabaseOf(choice);
  if (isExplicit || ours === undefined || typeof theirs !== "string" || theirs === ours) return;

  const detail =
    `its locks are used by clients whose URL names the database ${formatValue(theirs)}, but this client's ` +
    `names ${formatValue(ours)}, which does not give it locks of its own`;
  const remedy =
    `To share those locks, set the database option to ${formatValue(database)}, or ${appendToUrl(`database=${database}`)}. ` +
    "For separate locks, set it to another database. That moves this application's locks, so stop all of its clients first";
  throw new BackendError("BACKEND_METADATA_MISMATCH", { backend, detail, remedy });
}

export function isSetUp(text: unknown): boolean {
  return typeof text === "string" && parseMetadata(text)?.membership !== undefined;
}
