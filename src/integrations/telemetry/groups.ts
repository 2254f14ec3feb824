/**
 * Groups keys for metric labels. A key is never a label itself, because that would make cardinality
 * unbounded.
 */
import type { LossReason, RejectionCode } from "../../core/errors/errors.js";
import { LABEL, type CounterName, type Labels } from "./instruments.js";

/** Later groups count as {@link OTHER}. Each group has fewer than 50 series. */
export const MAX_GROUPS = 100;
/** The group of keys that have none. */
const OTHER = "other";

/** The error codes with which an acquire can fail, and OpenTelemetry's name for all other errors. */
const FAILURES = [
  "LOCK_HELD",
  "NO_QUORUM",
  "QUARANTINED",
  "ABORTED",
  "CLOSED",
  "DEPLOYMENT_MISMATCH",
  "SAME_BACKEND",
  "_OTHER",
] as const;
type Failure = (typeof FAILURES)[number];

export function failureOf(error: unknown): Failure {
  const { code } = error as { readonly code?: unknown };
  return FAILURES.find((each) => each === code) ?? "_OTHER";
}

/** One series of a counter. */
export interface Counter {
  readonly name: CounterName;
  readonly labels: Labels;
  value: number;
}

export interface Group {
  readonly labels: Labels;
  readonly acquired: Counter;
  readonly released: Counter;
  readonly failed: Readonly<Record<Failure, Counter>>;
  readonly lost: Readonly<Record<LossReason, Counter>>;
  readonly rejected: Readonly<Record<RejectionCode, Counter>>;
}

/**
 * Returns a function that finds a key's group, and adds the counters of each new group to `counters`. If
 * `groupKey` throws or returns no string, the key counts as {@link OTHER}, so that no lock goes uncounted.
 */
export function createGroups(
  groupKey: ((key: string) => string) | undefined,
  counters: Counter[],
): (key: string) => Group {
  const groups = new Map<string | undefined, Group>();
  const named = (name: string | undefined): Group => {
    const known = groups.get(name);
    if (known !== undefined) return known;
    if (groups.size >= MAX_GROUPS && name !== OTHER) return named(OTHER);
    const group = createGroup(name, counters);
    groups.set(name, group);
    return group;
  };
  if (groupKey === undefined) {
    const all = named(undefined);
    return () => all;
  }
  return (key) => named(nameOf(groupKey, key));
}

function nameOf(groupKey: (key: string) => string, key: string): string {
  try {
    const name: unknown = groupKey(key);
    return typeof name === "string" && name !== "" ? name : OTHER;
  } catch {
    return OTHER;
  }
}

function createGroup(name: string | undefined, counters: Counter[]): Group {
  const labels: Labels = name === undefined ? {} : { [LABEL.group]: name };
  const counter = (of: CounterName, reason?: string): Counter => {
    const because = reason === undefined ? labels : { ...labels, [LABEL.reason]: reason };
    // Every series starts at 0, because an increase only shows between two samples.
    const made = { name: of, labels: because, value: 0 };
    counters.push(made);
    return made;
  };
  return {
    labels,
    acquired: counter("acquired"),
    released: counter("released"),
    failed: Object.fromEntries(FAILURES.map((code) => [code, counter("failed", code)])) as Group["failed"],
    lost: {
      expired: counter("lost", "expired"),
      revoked: counter("lost", "revoked"),
      closed: counter("lost", "closed"),
    },
    rejected: {
      STALE_TOKEN: counter("rejected", "STALE_TOKEN"),
      ROLLED_BACK: counter("rejected", "ROLLED_BACK"),
      GUARD_BLOCKED: counter("rejected", "GUARD_BLOCKED"),
      MARK_CORRUPT: counter("rejected", "MARK_CORRUPT"),
      DOCUMENT_MISSING: counter("rejected", "DOCUMENT_MISSING"),
    },
  };
}
