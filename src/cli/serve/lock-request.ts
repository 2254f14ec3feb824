/** The query string of `POST /lock`. */
import { readlinkSync } from "node:fs";
import { hostname } from "node:os";
import { nearest } from "../../config/nearest.js";
import { formatValue, InvalidKeyError, InvalidOptionError } from "../../errors/errors.js";
import type { RunOnceOptions } from "../../jobs/run/run-once-options.js";
import type { AcquireOptions } from "../../options/calls.js";
import { SCHEDULED_RULE, timeOf } from "../run/settings.js";

export interface LockRequest {
  readonly key: string;
  /** The semaphore's size, or undefined for an exclusive lock. */
  readonly permits: number | undefined;
  /** Undefined unless this is a run-once job. */
  readonly once: Pick<RunOnceOptions, "scheduledAt" | "everyMs" | "ifUnknown"> | undefined;
  readonly options: Pick<AcquireOptions, "ttlMs" | "waitMs" | "label">;
  /** The client's process id, if the client shares our PID namespace. */
  readonly pid: number | undefined;
}

export interface LockRequestDefaults {
  /** How long a run-once job waits for its lock. Default: the locker's wait. */
  readonly onceWaitMs?: number | undefined;
}

const NAMES = [
  "key",
  "ttlMs",
  "waitMs",
  "label",
  "permits",
  "scheduledAt",
  "everyMs",
  "ifUnknown",
  "pid",
  "pidNamespace",
] as const;
type Name = (typeof NAMES)[number];

/** The locker's own label names this process, and an operator who wants to stop the holder would kill the sidecar. */
const DEFAULT_LABEL = `unlabeled client on ${hostname().slice(-40)}`;

/**
 * The options have the same names and rules as in the library, which also checks their ranges. Throws
 * `INVALID_OPTION`.
 */
export function readLockRequest(query: URLSearchParams, { onceWaitMs }: LockRequestDefaults): LockRequest {
  for (const [name, value] of query) {
    if (!NAMES.includes(name as Name)) throw unknownOption(name, value);
    if (query.getAll(name).length > 1) throw new InvalidOptionError(name, "given only once", value);
  }

  const number = (name: Name): number | undefined => {
    const text = query.get(name);
    if (text === null) return undefined;
    if (!/^\d+$/.test(text)) throw new InvalidOptionError(name, "a whole number", text);
    return Number(text);
  };

  const key = query.get("key") ?? "";
  // Invalid UTF-8 decodes to U+FFFD. A Latin-1 client and a UTF-8 client would get different locks for the same
  // name.
  if (key.includes("\uFFFD")) throw new InvalidKeyError("in UTF-8", key);

  const permits = number("permits");
  const scheduledText = query.get("scheduledAt");
  // An unencoded "+" in the UTC offset arrives as a space.
  const scheduledAt = scheduledText === null ? undefined : timeOf(scheduledText.replace(" ", "+"));
  if (Number.isNaN(scheduledAt?.getTime()))
    throw new InvalidOptionError("scheduledAt", SCHEDULED_RULE, scheduledText);
  const everyMs = number("everyMs");
  const isOnce = scheduledAt !== undefined || everyMs !== undefined;
  if (isOnce && permits !== undefined) {
    throw new InvalidOptionError("permits", "omitted for a job that runs once", permits);
  }
  const ifUnknown = (query.get("ifUnknown") ?? undefined) as RunOnceOptions["ifUnknown"];
  if (!isOnce && ifUnknown !== undefined) {
    throw new InvalidOptionError("ifUnknown", "omitted unless scheduledAt or everyMs is set", ifUnknown);
  }

  const pid = number("pid");
  return {
    key,
    permits,
    once: isOnce ? { scheduledAt, everyMs, ifUnknown } : undefined,
    options: {
      ttlMs: number("ttlMs"),
      waitMs: number("waitMs") ?? (isOnce ? onceWaitMs : undefined),
      label: query.get("label") ?? DEFAULT_LABEL,
    },
    pid: pid !== undefined && isOwnPidNamespace(query.get("pidNamespace")) ? pid : undefined,
  };
}

function unknownOption(name: string, value: string): InvalidOptionError {
  const rule = `one of ${NAMES.join(", ")}`;
  const near = nearest(name, NAMES);
  const hint = near === undefined ? `; expected ${rule}` : ` (did you mean ${near}?)`;
  return new InvalidOptionError(name, rule, value, `unknown option ${formatValue(name)}${hint}`);
}

/** In another container, the same process id belongs to a different process. */
function isOwnPidNamespace(namespace: string | null): boolean {
  try {
    return namespace === readlinkSync("/proc/self/ns/pid");
  } catch {
    // Only Linux has this link.
    return false;
  }
}
