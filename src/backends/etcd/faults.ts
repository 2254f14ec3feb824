/** Converts the errors of etcd3 and etcd to `BackendError`s. */
import { BackendError, messageOf, type BackendErrorCode } from "../../core/errors/errors.js";
import { MAY_STILL_EXECUTE } from "../../core/errors/remedies.js";
import { lostConnectionFault, notConnectedFault, withBackendName } from "../../core/store/backend-errors.js";

/** etcd rejects a JSON Web Token as soon as any user or role has changed. */
const OLD_TOKEN = /revision of auth store is old/;

const NOT_SENT =
  /14 UNAVAILABLE: (No connection established|Name resolution failed|Channel closed before call)/;

const REPLIES: readonly (readonly [says: RegExp, code: BackendErrorCode, what: string])[] = [
  // The call has been repeated after a successful login, so the password is right. See `login.ts`.
  [/^invalid auth token$/, "BACKEND_BUSY", "it has refused a token that it had just issued"],
  [
    /authentication failed|user name is empty|invalid auth token|auth: |16 UNAUTHENTICATED/,
    "BACKEND_AUTH",
    "wrong username or password",
  ],
  [/permission denied|7 PERMISSION_DENIED/, "BACKEND_NO_PERMISSION", "permission denied by the user's roles"],
  [/database space exceeded/, "BACKEND_OUT_OF_MEMORY", "its storage quota is exceeded"],
  [OLD_TOKEN, "BACKEND_BUSY", "its users or roles have just changed"],
  [/too many requests/, "BACKEND_BUSY", "it is overloaded"],
  [/rpc not supported for learner/, "BACKEND_READONLY", "it is a learner, which does not serve requests"],
];

export function faultOf(backend: string, error: unknown): BackendError {
  if (error instanceof BackendError) return withBackendName(backend, error);
  const message = messageOf(error);
  const fault = (code: BackendErrorCode, detail: string): BackendError =>
    new BackendError(code, { backend, detail }, error);

  for (const [says, code, what] of REPLIES)
    if (says.test(message)) return fault(code, `${what} (${message})`);
  if (NOT_SENT.test(message)) return notConnectedFault(backend, error, reasonIn(message));
  if (/request timed out|leader changed|no leader/.test(message)) {
    return fault("BACKEND_TIMEOUT", `timed out ${MAY_STILL_EXECUTE}: ${message}`);
  }
  if (/14 UNAVAILABLE|13 INTERNAL|1 CANCELLED/.test(message)) return lostConnectionFault(backend, error);
  return fault("BACKEND_REFUSED", `request failed: ${message}`);
}

/**
 * gRPC ends its message with a heading even if it has no note. It gives no reason if it fails to connect
 * through a proxy.
 */
function reasonIn(message: string): string {
  return message
    .replace(/\.? Resolution note: *$/, "")
    .replace(
      "Last error: undefined",
      "Its HTTP proxy (grpc_proxy, https_proxy or http_proxy) opened no tunnel",
    );
}

/** Converts an error that occurred while connecting, before any request was sent. */
export function connectFaultOf(backend: string, error: unknown): BackendError {
  const fault = faultOf(backend, error);
  const saysWhy = fault.effect === "none" || fault.code === "BACKEND_UNSUPPORTED";
  return saysWhy ? fault : notConnectedFault(backend, error);
}

/** True if the connection is broken, or the member has lost its cluster. Another member may work. */
export function isMemberDown(error: unknown): boolean {
  return messageOf(error).includes("14 UNAVAILABLE") && !isBehind(error);
}

/**
 * True if etcd has refused to look up a lease, because it took more than a second to apply its latest
 * commits.
 */
export function isBehind(error: unknown): boolean {
  return messageOf(error).includes("waiting for the applied index");
}

/** True if the call changed nothing and the client has to log in again. */
export function isTokenOld(error: unknown): boolean {
  return OLD_TOKEN.test(messageOf(error));
}

/** True if the call changed nothing because its lease has expired, or was lost in a wipe. */
export function isLeaseGone(error: unknown): boolean {
  return messageOf(error).includes("requested lease not found");
}
