/** Helpers for stores that are accessed over HTTP. */
import { isError } from "../../core/errors/is-error.js";
import { BackendError } from "../../core/errors/errors.js";
import type { ClockReading } from "../../core/protocol/time.js";
import { lostConnectionFault, notConnectedFault } from "../../core/store/backend-errors.js";

/** Error codes that prove that the request was never sent. */
const NOT_SENT =
  /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|ENOENT|EACCES|UND_ERR_CONNECT_TIMEOUT|ERR_TLS\w*|ERR_SSL\w*|CERT_\w+|DEPTH_ZERO\w+|SELF_SIGNED\w+|UNABLE_TO\w+|HOSTNAME_MISMATCH|EPROTO)$/;

/** The `Date` header has a resolution of one second. */
const DATE_GRAIN_MS = 1_000;

/**
 * Reads a server's clock from its `Date` header. Throws `BACKEND_UNSUPPORTED` if the header is missing or
 * invalid.
 */
export function clockIn(backend: string, date: unknown): ClockReading {
  const atLeastMs = typeof date === "string" ? Date.parse(date) : Number.NaN;
  if (Number.isNaN(atLeastMs)) {
    const detail =
      "its responses have no Date header, which is needed to read its clock; check whether a proxy strips it";
    throw new BackendError("BACKEND_UNSUPPORTED", { backend, detail });
  }
  return { atLeastMs, atMostMs: atLeastMs + DATE_GRAIN_MS };
}

/**
 * Converts a network error to `BACKEND_NOT_CONNECTED` if the request was definitely not sent, and otherwise
 * to `BACKEND_DISCONNECTED`.
 */
export function unanswered(name: string, error: unknown): BackendError {
  const wasSent = !codesOf(error).some((code) => NOT_SENT.test(code));
  return (wasSent ? lostConnectionFault : notConnectedFault)(name, error, reasonOf(error));
}

/** The message and the codes of a network error's root causes. */
export function reasonOf(error: unknown): string {
  const reasons = causesOf(error).map((each) => (isError(each) ? each.message : String(each)));
  const reason = reasons.find((each) => each !== "") ?? "";
  // Don't repeat a code that the message already contains.
  return [reason, ...codesOf(error).filter((code) => !reason.includes(code))].filter(Boolean).join(" ");
}

function codesOf(error: unknown): readonly string[] {
  return causesOf(error).map((each) => String(Reflect.get(Object(each), "code") ?? ""));
}

/** The root causes. A host name with several addresses has one for each address. */
function causesOf(error: unknown): readonly unknown[] {
  if (error instanceof AggregateError && error.errors.length > 0) return error.errors.flatMap(causesOf);
  if (isError(error) && error.cause !== undefined) return causesOf(error.cause);
  return [error];
}
