/** Records under a hash of their keys, for stores whose names cannot hold every key. */
import { createHash } from "node:crypto";
import { isExpired, withoutExpired } from "../../protocol/lock-record.js";
import type { ClockReading } from "../../protocol/time.js";
import { recordIn } from "./record-text.js";
import type { ListPage, ListRequest } from "../../store/replies.js";

const FOLDERS_AT_ONCE = 8;

/**
 * The place of a record: a folder of two hexadecimal digits, and a name of 62. With 256 folders a store can
 * be listed in parts. The record itself holds the whole key.
 */
export function hashedKey(key: string): string {
  return createHash("sha256").update(key, "utf8").digest("hex").replace(/^../, "$&/");
}

/**
 * A name for one metadata record. Its incarnation is random, so that no two records have the same name. A write
 * that is conditional on this name is conditional on the record.
 */
export function sealOf(metadataText: string): string {
  return createHash("sha256").update(metadataText, "utf8").digest("hex").slice(0, 32);
}

/** The keys with a live lock in some of the folders. `read` returns the records of one. */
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

/** Returns the folder that is searched next for records that may be deleted. Each session starts in another one. */
export function foldersInTurn(): () => string {
  let next = Math.floor(Math.random() * 256);
  return () => (next++ % 256).toString(16).padStart(2, "0");
}

export function mayPurge({ text }: { readonly text: string }, now: ClockReading): boolean {
  const record = recordIn(text);
  return record !== undefined && isExpired(record.value, now);
}
