/**
 * Tells the refusal by a retired backend from that by a backend of another membership. Users see one code for
 * both, and a `BackendError` is public, so it has no field for the difference.
 */
import type { BackendError } from "../errors/errors.js";

const retirements = new WeakSet<BackendError>();

export function asRetirement(fault: BackendError): BackendError {
  retirements.add(fault);
  return fault;
}

/** True if `change-servers` has retired the backend that refused a request with this fault. */
export function isRetirement(fault: BackendError): boolean {
  return retirements.has(fault);
}
