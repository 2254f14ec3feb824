/** What the rows of locks, job records and the metadata record have in common. */
import type { Read, Stored } from "../../core/store/store.js";
import type { Row } from "./connection.js";
import type * as statements from "./statements.js";

/** The column `changes`, which gets a new random number on every write. */
export type Version = string;

/** The state of the server, and the row of each key. */
export interface Rows {
  readonly state: Read<Version>;
  readonly rows: readonly (Row | undefined)[];
}

/** 9999-12-31 */
const NEVER = 253_402_214_400_000;

/** The row of the metadata record or of a job record. It holds the text in its `owner` column. */
export function textRow(key: Buffer, text: string, retainUntil: number = NEVER): statements.Written {
  return { key, lock: { owner: text, fence: 0n, expiresAt: 0 }, counter: 0n, retainUntil };
}

export function textIn(row: Row | undefined): Stored<string, Version> | undefined {
  return row && { value: textOf(row[3]) ?? "", version: textOf(row[8]) ?? "" };
}

/** A column's type depends on the server's version. */
export function textOf(value: unknown): string | undefined {
  if (typeof value === "string") return value;
  if (typeof value === "number" || typeof value === "bigint") return `${value}`;
  return Buffer.isBuffer(value) ? value.toString("utf8") : undefined;
}
