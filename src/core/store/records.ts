/** An operation concerns one record, while a store's read and write take lists of them. */
import { BackendError } from "../errors/errors.js";
import type { LockRecord } from "../protocol/lock-record.js";
import { parseRecord } from "./record-text.js";
import type {
  Condition,
  Intent,
  JobWrite,
  LockWrite,
  Read,
  RecordKind,
  Records,
  Store,
  Write,
  WriteOutcome,
} from "./store.js";

/** The outcome of a write that has neither failed nor has to be sent again. */
export type FinalOutcome<Version> = Exclude<WriteOutcome<Version>, "skipped" | BackendError>;

export interface RecordRead {
  readonly kind: RecordKind;
  readonly name: string;
  readonly intent: Intent;
}

export async function readOne<Version>(
  store: Store<Version>,
  read: RecordRead,
  backend: string,
): Promise<Read<Version>> {
  const { found, ...state } = await store.read(read.kind, [read.name], read.intent);
  return { ...state, ...decoded(found[0], read, backend) };
}

/** Throws `BACKEND_WRONG_TYPE` if a lock's record is a text that we haven't written. */
export function decoded<Version>(
  stored: Records<Version>["found"][number],
  { kind, name }: Pick<RecordRead, "kind" | "name">,
  backend: string,
): Pick<Read<Version>, "key" | "job"> {
  if (stored === undefined) return {};
  const { value, version } = stored;
  if (typeof value !== "string") return { key: { value, version } };
  return kind === "job"
    ? { job: { value, version } }
    : { key: { value: parseRecord(value, { backend, key: name }), version } };
}

export async function writeOne<Version>(
  store: Store<Version>,
  write: Write<Version>,
  condition: Condition<Version>,
): Promise<FinalOutcome<Version>> {
  const [outcome = "unknown"] = await store.write([write], condition);
  if (outcome instanceof BackendError) throw outcome;
  // No other write can be to blame, so its caller must read again.
  return outcome === "skipped" ? "conflict" : outcome;
}

export function lockWrite<Version>(name: string, value: LockRecord, seen: Read<Version>): LockWrite<Version> {
  // Some servers delete the record at this time, even if it is locked.
  const keepUntil = Math.max(value.retainUntil, value.lock?.expiresAt ?? 0);
  return { kind: "lock", name, value, version: seen.key?.version, keepUntil, seen };
}

export function jobWrite<Version>(
  name: string,
  value: string,
  seen: Read<Version>,
  keepUntil?: number,
): JobWrite<Version> {
  return { kind: "job", name, value, version: seen.job?.version, keepUntil, seen };
}
