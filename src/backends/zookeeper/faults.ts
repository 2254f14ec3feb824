/** Converts the errors of node-zookeeper-client to `BackendError`s. */
import { BackendError, messageOf, type BackendErrorCode } from "../../core/errors/errors.js";
import { CREATE_DATABASE } from "../../core/errors/remedies.js";
import { lostConnectionFault, withBackendName } from "../../core/store/backend-errors.js";
import { fieldOf } from "../shared/field-of.js";

export const CODE = {
  connectionLoss: -4,
  noNode: -101,
  noAuth: -102,
  badVersion: -103,
  nodeExists: -110,
  sessionExpired: -112,
  authFailed: -115,
} as const;

export function codeOf(error: unknown): number | undefined {
  const code = fieldOf(error, "code");
  return typeof code === "number" ? code : undefined;
}

/** `closedBy` is why the connection was closed, if it was. That is more specific than "connection loss". */
export function faultOf(backend: string, error: unknown, closedBy: unknown): BackendError {
  // The server rejects the credentials after the handshake, and executes nothing that follows them.
  if (closedBy instanceof BackendError) return withBackendName(backend, closedBy);
  if (error instanceof BackendError) return withBackendName(backend, error);
  const message = messageOf(error);
  const fault = (code: BackendErrorCode, detail: string, remedy?: string): BackendError =>
    new BackendError(code, { backend, detail, remedy }, error);
  switch (codeOf(error)) {
    case CODE.connectionLoss:
    case CODE.sessionExpired:
      return lostConnectionFault(backend, error, messageOf(closedBy ?? error));
    case CODE.noNode:
      return fault("BACKEND_REFUSED", `it has no such chroot (${message})`, CREATE_DATABASE);
    case CODE.noAuth:
      return fault("BACKEND_NO_PERMISSION", `permission denied by its ACL (${message})`);
    case CODE.authFailed:
      return fault("BACKEND_AUTH", `invalid credentials (${message})`);
    default:
      return fault("BACKEND_REFUSED", `request failed: ${message}`);
  }
}
