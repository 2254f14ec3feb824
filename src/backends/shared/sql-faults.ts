/** Converts errors of PostgreSQL, MySQL and MariaDB to `BackendError`s. */
import { isError } from "../../core/errors/is-error.js";
import { BackendError, messageOf, type BackendErrorCode } from "../../core/errors/errors.js";
import { CREATE_DATABASE } from "../../core/errors/remedies.js";
import { lostConnectionFault, notConnectedFault } from "../../core/store/backend-errors.js";
import { fieldOf } from "./field-of.js";

/** MySQL reports a locked table with the same error as a locked row. */
const MYSQL_BACKUP =
  "end that transaction; if it is a backup, mysqldump locks every table of the database by default, so give it " +
  "--single-transaction, or move the lock table to a database of its own, as quorum-lock check shows";

/**
 * Indexed by PostgreSQL's SQLSTATE, or by the error number of MySQL and MariaDB. Except for
 * `BACKEND_DISCONNECTED`, the server has rolled the statement back.
 */
const MEANINGS: readonly (readonly [codes: string, code: BackendErrorCode, what: string, remedy?: string])[] =
  [
    ["28P01 1045", "BACKEND_AUTH", "wrong username or password"],
    ["28000 1698 3118 3955 4151", "BACKEND_AUTH", "the user is not allowed to connect"],
    ["1820 1862", "BACKEND_AUTH", "the password has expired"],
    ["42501 1044 1142 1143 1227 1370", "BACKEND_NO_PERMISSION", "permission denied"],
    ["25006", "BACKEND_READONLY", "it is a standby or read-only"],
    ["1036 1290 1792 1836 1874", "BACKEND_READONLY", "it is a replica or read-only"],
    ["53300 1040 1203 1226", "BACKEND_BUSY", "it has reached its connection limit"],
    ["3D000 1049", "BACKEND_REFUSED", "it has no such database", CREATE_DATABASE],
    ["57P03", "BACKEND_BUSY", "it is starting or shutting down"],
    ["55P03", "BACKEND_BUSY", "another transaction has locked the row or the table"],
    ["1205", "BACKEND_BUSY", "another transaction has locked the row or the table", MYSQL_BACKUP],
    ["1213 1020 1969 3024 1317 3572", "BACKEND_BUSY", "another transaction has locked the row or the table"],
    ["57014", "BACKEND_BUSY", "the statement timed out and was canceled"],
    ["40001", "BACKEND_BUSY", "the statement conflicted with another transaction"],
    ["40P01", "BACKEND_BUSY", "the statement deadlocked with other transactions"],
    ["53100", "BACKEND_OUT_OF_MEMORY", "its disk is full"],
    ["53200", "BACKEND_OUT_OF_MEMORY", "it is out of memory"],
    ["1021 1037 1038 1041 1114", "BACKEND_OUT_OF_MEMORY", "it is out of memory or disk space"],
    [
      "42703 42804 42883 42809 42P10",
      "BACKEND_WRONG_TYPE",
      "its table does not have the schema of a lock table",
    ],
    [
      "1054 1136 1292 1364 1366 1406",
      "BACKEND_WRONG_TYPE",
      "its table does not have the schema of a lock table",
    ],
    ["57P01", "BACKEND_DISCONNECTED", "it was shut down"],
    ["57P02", "BACKEND_DISCONNECTED", "it crashed"],
    ["57P05", "BACKEND_DISCONNECTED", "it closed an idle connection"],
    [
      "1053 1080 1152 1927 4031",
      "BACKEND_DISCONNECTED",
      "it closed the connection (it may have acted on the request)",
    ],
    [
      "1598 1665",
      "BACKEND_UNSUPPORTED",
      "READ COMMITTED does not work with binlog_format = STATEMENT; set it to ROW or MIXED",
    ],
  ];

/**
 * PgBouncer and Supabase use non-standard codes, or one code for everything, so their errors are matched by
 * text. The first entry is pg's own error when no password is configured.
 */
const POOLER_ERRORS: readonly (readonly [words: RegExp, code: BackendErrorCode, what: string])[] = [
  [/password must be a string/, "BACKEND_AUTH", "a password is required"],
  [/authentication failed|no such user|user not found/, "BACKEND_AUTH", "login failed"],
  [/max client|no more connections/i, "BACKEND_BUSY", "it has reached its connection limit"],
];

/**
 * After these errors, the connection is replaced. A new one may reach another server, or get other defaults.
 */
export const DROPPED_AFTER: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_DISCONNECTED",
  "BACKEND_TIMEOUT",
  "BACKEND_READONLY",
]);

/** The code with which the server rejected a statement. Undefined for a connection error. */
export function serverCodeOf(error: unknown): string | undefined {
  const inner = error instanceof BackendError ? error.cause : error;
  if (!isError(inner)) return undefined;
  const { code, errno } = inner as { readonly code?: unknown; readonly errno?: unknown };
  if ("severity" in inner && typeof code === "string" && /^[0-9A-Z]{5}$/.test(code)) return code;
  // Operating system errors, such as ECONNREFUSED, have negative numbers.
  return "sqlState" in inner && typeof errno === "number" && errno > 0 ? `${errno}` : undefined;
}

/** Converts the error of a statement. */
export function faultOf(backend: string, error: unknown): BackendError {
  if (error instanceof BackendError) return error;
  const serverCode = serverCodeOf(error);
  if (serverCode === undefined) return lostConnectionFault(backend, error);

  const [, code, meaning, remedy] = meaningOf(serverCode) ?? ["", "BACKEND_REFUSED", "request failed"];
  const kind = serverCode.length === 5 ? "SQLSTATE" : "error";
  const detail = `${meaning} (${messageOf(error)}, ${kind} ${serverCode})`;
  return new BackendError(code, { backend, detail, remedy }, error);
}

/**
 * For the error of a statement that sets up a connection. The server is reachable, so a rejection must not
 * look like a connection error. `statement` is for a rejection that may not name what it is about. Other
 * errors pass through.
 */
export function setupFaultOf(backend: string, error: unknown, statement?: string): unknown {
  const serverCode = serverCodeOf(error);
  // Class 08 and FATAL come from a pooler that has no server.
  if (serverCode === undefined || serverCode.startsWith("08") || fieldOf(error, "severity") === "FATAL")
    return error;
  const { code } = faultOf(backend, error);
  if (!ABOUT_STATEMENT.has(code)) return error;

  const detail = `it rejects what every connection needs${statement === undefined ? "" : `: ${statement}`} (${messageOf(error)})`;
  return new BackendError("BACKEND_UNSUPPORTED", { backend, detail }, error);
}

const ABOUT_STATEMENT: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_REFUSED",
  "BACKEND_NO_PERMISSION",
  "BACKEND_WRONG_TYPE",
]);

/** Converts an error that occurred while connecting, before any statement was sent. */
export function connectFaultOf(backend: string, error: unknown): BackendError {
  if (error instanceof BackendError && error.code === "BACKEND_UNSUPPORTED") return error;
  const [, code = "BACKEND_DISCONNECTED"] = meaningOf(serverCodeOf(error)) ?? [];
  if (code !== "BACKEND_DISCONNECTED") return faultOf(backend, error);

  const reason = messageOf(
    error instanceof BackendError ? (error.cause ?? "the server is not responding") : error,
  );
  const [, kind, what] = POOLER_ERRORS.find(([words]) => words.test(reason)) ?? [];
  if (kind === undefined) return notConnectedFault(backend, error, reason);
  return new BackendError(kind, { backend, detail: `${what} (${reason})` }, error);
}

function meaningOf(serverCode: string | undefined): (typeof MEANINGS)[number] | undefined {
  return MEANINGS.find(([codes]) => serverCode !== undefined && codes.split(" ").includes(serverCode));
}
