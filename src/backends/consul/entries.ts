/** The reads and writes of KV entries that locks and job records have in common. */
import type { Read, Stored, Swapped, Written } from "../../core/store/store.js";

/** The ModifyIndex of a record, or the seal of a metadata record. */
export type Version = string;

export type Outcome = Swapped | Written<Version> | "skipped";

export interface Entries {
  readonly state: Read<Version>;
  readonly entries: (Stored<string, Version> | undefined)[];
}

export interface EntryWrite {
  readonly key: string;
  readonly text: string;
  readonly seen: Version | undefined;
}

/** Consul rejects larger transactions. */
export const MAX_STEPS = 64;

export function onlyOutcome([outcome]: readonly Outcome[]): Swapped | Written<Version> {
  return typeof outcome === "object" || outcome === "written" ? outcome : "conflict";
}
