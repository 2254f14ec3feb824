/** Converts SQLite's errors to `BackendError`s. */
import { accessSync, constants, existsSync } from "node:fs";
import { isError } from "../../core/errors/is-error.js";
import { formatList } from "../../core/errors/format.js";
import { fieldOf } from "../shared/field-of.js";
import { BackendError, messageOf, type BackendErrorCode } from "../../core/errors/errors.js";

type Meaning = readonly [code: BackendErrorCode, what: string, remedy?: string | undefined];

const GIVE_ACCESS = "give this user write access to the file and its directory";

/** Indexed by result code and by its name. SQLite has rolled the transaction back. */
const RESULTS: readonly (readonly [result: number, name: string, ...meaning: Meaning])[] = [
  [3, "PERM", "BACKEND_NO_PERMISSION", "its file is not accessible", GIVE_ACCESS],
  [5, "BUSY", "BACKEND_BUSY", "other processes are keeping its file locked"],
  [6, "LOCKED", "BACKEND_BUSY", "its table is locked"],
  [7, "NOMEM", "BACKEND_OUT_OF_MEMORY", "out of memory"],
  [8, "READONLY", "BACKEND_READONLY", "its file is read-only", GIVE_ACCESS],
  [13, "FULL", "BACKEND_OUT_OF_MEMORY", "its disk is full"],
  [14, "CANTOPEN", "BACKEND_NOT_CONNECTED", "its file cannot be opened", GIVE_ACCESS],
  [23, "AUTH", "BACKEND_NO_PERMISSION", "its file is not accessible", GIVE_ACCESS],
  [26, "NOTADB", "BACKEND_WRONG_TYPE", "its file is not a database", "choose a different file"],
];

/** Undefined if the error has no known result code. */
function meaningOf(error: unknown): Meaning | undefined {
  if (!isError(error)) return undefined;
  const { errcode, rawCode, code } = error as { errcode?: number; rawCode?: number; code?: unknown };
  // node:sqlite reports a number, and the other libraries a name such as "SQLITE_BUSY_SNAPSHOT". If libsql
  // can't open the file, the code is only in the message.
  const number = Number(errcode ?? rawCode ?? /Unable to open.*: (\d+)/.exec(error.message)?.[1]) & 255;
  const name = typeof code === "string" ? /^SQLITE_([A-Z]+)/.exec(code)?.[1] : undefined;
  const known = RESULTS.find(([result, label]) => result === number || label === name);
  return known && [known[2], known[3], known[4]];
}

/** True when another connection is writing, so that a retry may succeed. */
export function isBusy(error: unknown): boolean {
  return meaningOf(error)?.[0] === "BACKEND_BUSY";
}

export function isReadOnly(error: unknown): boolean {
  return meaningOf(error)?.[0] === "BACKEND_READONLY";
}

/** The table was dropped, or the file was replaced. */
export function isNoTable(error: unknown): boolean {
  return isError(error) && error.message.includes("no such table");
}

export function faultOf(
  { backend, path }: { readonly backend: string; readonly path: string },
  error: unknown,
): BackendError {
  if (error instanceof BackendError) return error;
  const message = messageOf(error);
  const [code, what, remedy] = meaningOf(error) ?? meaningOfText(message);
  const denial = remedy === GIVE_ACCESS ? logDenialFault({ backend, path }, error) : undefined;
  return (
    denial ?? new BackendError(code, { backend, detail: `${what} (${path}: ${message})`, remedy }, error)
  );
}

/**
 * Undefined unless the write-ahead log or its index is closed to this user, as after
 * `sudo quorum-lock check`. SQLite's own errors only mention the database.
 */
export function logDenialFault(
  { backend, path }: { readonly backend: string; readonly path: string },
  cause?: unknown,
): BackendError | undefined {
  const denied = [`${path}-wal`, `${path}-shm`].filter(isDenied);
  if (denied.length === 0) return undefined;

  const files = formatList([...[path].filter(isDenied), ...denied]);
  const detail = `this user lacks permission to write to ${files}`;
  const remedy = "give this user write access, for example with chown, and don't delete the files";
  return new BackendError("BACKEND_NO_PERMISSION", { backend, detail, remedy }, cause);
}

/** This doesn't open the file, which would drop SQLite's locks on it. */
function isDenied(path: string): boolean {
  try {
    accessSync(path, constants.R_OK | constants.W_OK);
    return false;
  } catch (error) {
    // In a directory that is closed to this user, even a missing file is denied.
    return fieldOf(error, "code") === "EACCES" && existsSync(path);
  }
}

/** The write is committed and visible, so this must not use a code that says that it had no effect. */
export function syncFault(
  { backend, path }: { readonly backend: string; readonly path: string },
  error: unknown,
): BackendError {
  if (error instanceof BackendError) return error;
  const detail = `a write could not be synced to disk (${path}: ${messageOf(error)})`;
  return new BackendError("BACKEND_DISCONNECTED", { backend, detail, remedy: "check the disk" }, error);
}

function meaningOfText(message: string): Meaning {
  if (/no such column|has no column named|values for \d+ columns/.test(message)) {
    return ["BACKEND_WRONG_TYPE", "its table does not have the schema of a lock table"];
  }
  if (/^(ENOENT|EACCES)/.test(message))
    return ["BACKEND_NOT_CONNECTED", "its file cannot be opened", GIVE_ACCESS];
  return ["BACKEND_REFUSED", "request failed"];
}
