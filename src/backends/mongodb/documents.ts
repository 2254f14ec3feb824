/** What the documents of locks and job records have in common. */
import { randomUUID } from "node:crypto";
import type { Read } from "../../core/store/store.js";
import type { Found } from "./client.js";

/** For a key's record: "VERSION GENERATION". For the metadata record: "VERSION INCARNATION". */
export type Version = string;

/** The state of the server, and the requested documents that exist. */
export interface Documents {
  readonly state: Read<Version>;
  readonly documents: readonly Found[];
}

export type ReadConcern = "majority" | "local";

export function newVersion(): string {
  return randomUUID();
}
