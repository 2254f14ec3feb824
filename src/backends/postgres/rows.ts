/** What the rows of locks, job records and the metadata record have in common. */
import type { Read, Stored } from "../../core/store/store.js";
import type { Row } from "./connection.js";

/** See `VERSION` in statements.ts. */
export type Version = string;

/** The state of the server, and the row of each key. */
export interface Rows {
  readonly state: Read<Version>;
  readonly rows: readonly (Row | undefined)[];
}

/** 9999-12-31, in microseconds since 1970. */
export const NEVER = 253_402_214_400_000_000;

/** The last parameter of the statement `put`. */
export const FLUSH = 1;
export const NO_FLUSH = 0;

/** The metadata record or a job record, from a row of the statement `read`. */
export function textIn(row: Row | undefined): Stored<string, Version> | undefined {
  return row && { value: row[3] ?? "", version: row[2] ?? "" };
}

/** Rounded up, because a lock must never expire early. */
export function microsOf(ms: number): number {
  return Math.ceil(ms * 1000);
}
