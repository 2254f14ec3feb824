/** What the scripts for locks and job records have in common in their replies. */
import type { Swapped } from "../../core/store/store.js";

/**
 * Redis has no versions, so a swap compares values. For a lock these are the stored texts, or "" for a missing key. A
 * metadata record uses its text as `value`, and a job record uses its SHA-1.
 */
export interface Version {
  readonly value: string;
  readonly counter: string;
}

export type Texts = readonly (string | undefined)[];

export function swappedIn(reply: unknown): Swapped {
  return reply === "w" ? "written" : "conflict";
}
