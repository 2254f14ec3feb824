/**
 * Helpers for stores whose paths can't hold every key, so that each record is stored under a hash of its key.
 */
import { hash } from "node:crypto";
import { isExpired, withoutExpired } from "../../core/protocol/lock-record.js";
import type { ClockReading } from "../../core/protocol/time.js";
import { recordIn } from "../../core/store/record-text.js";
import type { ListPage, ListRequest } from "../../core/store/replies.js";

const FOLDERS_AT_ONCE = 8;

/**
 * The path of a record: a folder of 2 hex digits, and a name of 62. The 256 folders let a store be listed in
 * pages. The record itself contains the full key.
 */
export function hashedKey(key: string): string {
  return hash("sha256", key).replace(/^../, "$&/");
}

/**
 * A digest of one record's text. Incarnations and owners are random, so a seal is never reused, not even
 * after a wipe. A write that requires the seal to exist is therefore conditional on exactly that record.
 */
export function sealOf(metadataText: string): string {
  return hash("sha256", metadataText).slice(0, 32);
}

/** Lists the keys with a live lock, a few folders at a time. `read` returns the records of one folder. */
export async function listFolders(
  folders: readonly string[],
  read: (folder: string) => Promise<{
    readonly now: ClockReading;
    readonly entries: readonly { readonly text: string }[];
  }>,
  { prefix, cursor = "", pageSize }: ListRequest,
): Promise<ListPage> {
  const left = folders.toSorted().filter((folder) => folder >= cursor);
  const keys: string[] = [];
  let at = 0;
  for (let seen = 0; at < left.length && seen < pageSize; at += FOLDERS_AT_ONCE) {
    for (const { now, entries } of await Promise.all(left.slice(at, at + FOLDERS_AT_ONCE).map(read))) {
      seen += entries.length;
      const records = entries.flatMap(({ text }) => recordIn(text) ?? []);
      const locked = records.filter(({ value }) => withoutExpired(value, now).lock !== undefined);
      keys.push(...locked.map(({ key }) => key).filter((key) => key.startsWith(prefix)));
    }
  }
  return { keys, next: left[at] };
}

/** Returns a function that yields the next folder to purge. Each session starts at a random folder. */
export function folderRotation(): () => string {
  let next = Math.floor(Math.random() * 256);
  return () => (next++ % 256).toString(16).padStart(2, "0");
}

export function mayPurge({ text }: { readonly text: string }, now: ClockReading): boolean {
  const record = recordIn(text);
  return record !== undefined && isExpired(record.value, now);
}

/** Starts at a random item and wraps around, so that clients don't all purge the same records first. */
export function rotatedAtRandom<T>(items: readonly T[]): T[] {
  const from = Math.floor(Math.random() * items.length);
  return [...items.slice(from), ...items.slice(0, from)];
}
