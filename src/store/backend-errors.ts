/** Errors that several adapters throw. */
import {
  durabilityOf,
  type Metadata,
  type MetadataExpectation,
  type Durability,
} from "../protocol/metadata.js";
import {
  BackendError,
  messageOf,
  formatValue,
  messageWithoutBackend,
  type BackendErrorCode,
} from "../errors/errors.js";
import type { MetadataLocation } from "./store.js";

const MEMORIES: Readonly<Record<Durability, string>> = {
  volatile: "volatile",
  durable: "durable: true",
  off: 'restartGuard: "off"',
};

/** For a metadata record of clients with other settings. */
export function mismatch(
  backend: string,
  theirs: Metadata,
  ours: MetadataExpectation,
  { metadata, separateBy }: MetadataLocation,
): BackendError {
  const kind = durabilityOf(theirs);
  const text = (maxTtlMs: number, memory: string): string =>
    `maxTtlMs ${maxTtlMs}${kind === ours.durability ? "" : `, ${memory}`}`;
  const found = text(theirs.maxTtlMs, kind === undefined ? "another kind of memory" : MEMORIES[kind]);
  const own = text(ours.maxTtlMs, MEMORIES[ours.durability]);
  const apart =
    separateBy === undefined
      ? ""
      : ` If another application uses this server too, give each its own ${separateBy}.`;
  // Under "off" nothing can be quarantined.
  const remedy =
    ours.durability === "off"
      ? `delete ${metadata} there`
      : `run quorum-lock quarantine ${backend} with the options of this client`;
  const what =
    `its metadata record was written by clients with ${found}; this one is configured with ${own}, so it does not vote here. ` +
    `Give all programs the same settings.${apart} If the metadata record is left over from a test or an old configuration, ${remedy}`;
  return new BackendError("BACKEND_METADATA_MISMATCH", { backend, what });
}

/** For a text in the place of the metadata record that is none. */
export function foreignMetadata(
  backend: string,
  text: string,
  { metadata, separateBy }: MetadataLocation,
): BackendError {
  const apart = separateBy === undefined ? "" : `; use another ${separateBy} if it is somebody else's`;
  const found = /^ql\d+ /.test(text) ? "was written by another version of quorum-lock" : "has another format";
  const what = `its metadata record, ${metadata}, ${found}: ${formatValue(text)}${apart}`;
  return new BackendError("BACKEND_METADATA_MISMATCH", { backend, what });
}

/** For a counter that cannot count on. `found` is its text if it may be no number. */
export function counterCorrupt(backend: string, key: string, found?: string): BackendError {
  const state =
    found === undefined
      ? "has reached 2^53 - 2"
      : `is ${formatValue(found)}, which is no number or above 2^53 - 3`;
  const what = `the counter of key ${formatValue(key)} ${state}: it cannot count any further`;
  return new BackendError("BACKEND_COUNTER_CORRUPT", { backend, what });
}

/** For a value in the place of a record that is none. */
export function noRecord(backend: string, key: string): BackendError {
  const what = `something else than a lock is stored in the place of ${formatValue(key)}; it is left alone`;
  return new BackendError("BACKEND_WRONG_TYPE", { backend, what });
}

export function newerJobFormat(backend: string, job: string): BackendError {
  const what = `the record of job ${formatValue(job)} was written by a newer version of quorum-lock; upgrade this client`;
  return new BackendError("BACKEND_WRONG_TYPE", { backend, what });
}

/** For a metadata record of which a part is missing. */
export function brokenMetadata(backend: string, where: string, why: string): BackendError {
  const what = `its metadata record ${where} is broken: ${why}. Stop all clients, wait until the longest TTL has passed, delete it, start`;
  return new BackendError("BACKEND_METADATA_MISMATCH", { backend, what });
}

export function lostConnectionFault(
  backend: string,
  error: unknown,
  why: string = messageOf(error),
): BackendError {
  const what = `the connection broke before the answer (it may still act on the request): ${why}`;
  return new BackendError("BACKEND_DISCONNECTED", { backend, what }, error);
}

/** For a request that was certainly not sent. */
export function notConnectedFault(
  backend: string,
  error: unknown,
  why: string = messageOf(error),
): BackendError {
  return new BackendError("BACKEND_NOT_CONNECTED", { backend, what: `not connected: ${why}` }, error);
}

export function closedFault(backend: string): BackendError {
  return new BackendError("BACKEND_NOT_CONNECTED", { backend, what: "closed" });
}

/** The same error for another backend, since several may share a connection. */
export function renamed(backend: string, error: BackendError): BackendError {
  if (error.backend === backend) return error;
  return new BackendError(error.code, { backend, what: messageWithoutBackend(error) }, error.cause);
}

/** Where a store keeps the lock's data, and how a user gets access to that place or moves it. */
export interface AccessAdvice {
  readonly place: string;
  readonly remedy: string;
}

/** Adds the advice to a `BACKEND_NO_PERMISSION`, because servers seldom say what was denied. Other faults pass. */
export function withAccessAdvice(fault: BackendError, { place, remedy }: AccessAdvice): BackendError {
  if (fault.code !== "BACKEND_NO_PERMISSION") return fault;
  const what = `${messageWithoutBackend(fault)}. Its user must be able to read and write ${place}. ${remedy}`;
  return new BackendError(fault.code, { backend: fault.backend, what }, fault.cause);
}

/** For a store whose access rules apply to key prefixes. */
export function prefixAdvice(prefix: string): AccessAdvice {
  return {
    place: `the keys under "${prefix}/"`,
    remedy: 'If it is limited to "team/", set the option prefix to "team"',
  };
}

/** For `catch`: the value where the access rules forbid the call, or where it failed with one of `codes`. */
export function orDenied<T>(value: T, ...codes: readonly BackendErrorCode[]): (error: unknown) => T {
  return (error) => {
    const isDenied =
      error instanceof BackendError && ["BACKEND_NO_PERMISSION", ...codes].includes(error.code);
    if (isDenied) return value;
    throw error;
  };
}
