/** The query string of `POST /lock`. */
import { readlinkSync } from "node:fs";
import { hostname } from "node:os";
import { InvalidKeyError, InvalidOptionError } from "../../errors/errors.js";
import type { RunOnceOptions } from "../../jobs/run-once-options.js";
import type { AcquireOptions } from "../../options/calls.js";
import { SCHEDULED_RULE, timeOf } from "../run/settings.js";

export interface LockRequest {
  readonly key: string;
  /** Of a semaphore; undefined for an exclusive lock. */
  readonly permits: number | undefined;
  /** Undefined unless a run is to happen once. */
  readonly once: Pick<RunOnceOptions, "scheduledAt" | "everyMs"> | undefined;
  readonly options: Pick<AcquireOptions, "ttlMs" | "waitMs" | "label">;
  /** The client's process id, if it sent one that means the same process here. */
  readonly pid: number | undefined;
}

export interface LockRequestDefaults {
  /** The wait of a job that runs once. Default: that of the locker. */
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
  "pid",
  "pidNamespace",
] as const;
type Name = (typeof NAMES)[number];

/** The locker's own label names this process, and an operator who wants to stop the holder would kill the sidecar. */
const DEFAULT_LABEL = `unlabeled client on ${hostname().slice(-40)}`;

/** The options have the names and rules of the library, and the locker checks the ranges. Throws `INVALID_OPTION`. */
export function readLockRequest(query: URLSearchParams, { onceWaitMs }: LockRequestDefaults): LockRequest {
  for (const [name, value] of query) {
    if (NAMES.includes(name as Name) && query.getAll(name).length === 1) continue;
    throw new InvalidOptionError(name, `one of ${NAMES.join(", ")}, and given once`, value);
  }
  const number = (name: Name): number | undefined => {
    const text = query.get(name);
    if (text === null) return undefined;
    if (!/^\d+$/.test(text)) throw new InvalidOptionError(name, "a whole number", text);
    return Number(text);
  };

  const key = query.get("key") ?? "";
  // Another encoding would turn one name into two locks.
  if (key.includes("\uFFFD")) throw new InvalidKeyError("in UTF-8", key);

  const permits = number("permits");
  const planned = query.get("scheduledAt");
  // A "+" in a URL is a blank.
  const scheduledAt = planned === null ? undefined : timeOf(planned.replace(" ", "+"));
  if (Number.isNaN(scheduledAt?.getTime()))
    throw new InvalidOptionError("scheduledAt", SCHEDULED_RULE, planned);
  const everyMs = number("everyMs");
  const isOnce = scheduledAt !== undefined || everyMs !== undefined;
  if (isOnce && permits !== undefined) {
    throw new InvalidOptionError("permits", "omitted for a job that runs once", permits);
  }

  const pid = number("pid");
  return {
    key,
    permits,
    once: isOnce ? { scheduledAt, everyMs } : undefined,
    options: {
      ttlMs: number("ttlMs"),
      waitMs: number("waitMs") ?? (isOnce ? onceWaitMs : undefined),
      label: query.get("label") ?? DEFAULT_LABEL,
    },
    pid: pid !== undefined && isOwnPidNamespace(query.get("pidNamespace")) ? pid : undefined,
  };
}

/** In another container, the same process id belongs to another process. */
function isOwnPidNamespace(namespace: string | null): boolean {
  try {
    return namespace === readlinkSync("/proc/self/ns/pid");
  } catch {
    // Only Linux has this link.
    return false;
  }
}
