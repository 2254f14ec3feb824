/** What stores behind HTTP have in common: their clock, and requests without an answer. */
import { BackendError } from "../../errors/errors.js";
import type { ClockReading } from "../../protocol/time.js";
import { lostConnectionFault, notConnectedFault } from "../../store/backend-errors.js";

/** Codes of errors after which it is certain that nothing was sent. */
const NOT_SENT =
  /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|ENOENT|EACCES|UND_ERR_CONNECT_TIMEOUT|ERR_TLS\w*|ERR_SSL\w*|CERT_\w+|DEPTH_ZERO\w+|SELF_SIGNED\w+|UNABLE_TO\w+|HOSTNAME_MISMATCH|EPROTO)$/;

/** The `Date` header has whole seconds. */
const DATE_GRAIN_MS = 1_000;

/** The clock of the server that wrote a `Date` header. */
export function clockIn(backend: string, date: unknown): ClockReading {
  const atLeastMs = typeof date === "string" ? Date.parse(date) : Number.NaN;
  if (Number.isNaN(atLeastMs)) {
    const what = "its answers have no Date header, which is its clock; does a proxy remove it?";
    throw new BackendError("BACKEND_UNSUPPORTED", { backend, what });
  }
  return { atLeastMs, atMostMs: atLeastMs + DATE_GRAIN_MS };
}

/** The error of a request that was sent perhaps, or certainly not. */
export function unanswered(name: string, error: unknown): BackendError {
  const causes = causesOf(error);
  const codes = causes.map((each) => String(Reflect.get(Object(each), "code") ?? ""));
  const reasons = causes.map((each) => (each instanceof Error ? each.message : String(each)));
  const reason = reasons.find((each) => each !== "") ?? "";
  // Some messages have the code in them.
  const why = [reason, ...codes.filter((code) => !reason.includes(code))].filter(Boolean).join(" ");
  const wasSent = !codes.some((code) => NOT_SENT.test(code));
  return wasSent ? lostConnectionFault(name, error, why) : notConnectedFault(name, error, why);
}

/** The innermost causes. There are several for a host name with several addresses. */
function causesOf(error: unknown): readonly unknown[] {
  if (error instanceof AggregateError && error.errors.length > 0) return error.errors.flatMap(causesOf);
  if (error instanceof Error && error.cause !== undefined) return causesOf(error.cause);
  return [error];
}
