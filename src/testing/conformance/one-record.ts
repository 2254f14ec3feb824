/** Shorthands for tests that read or write a single record without a session. */
import type { LockRecord } from "../../core/protocol/lock-record.js";
import type { Condition, Intent, Read, Store } from "../../core/store/store.js";
import { jobWrite, lockWrite, readOne, writeOne, type FinalOutcome } from "../../core/store/records.js";

export function readKey<Version>(
  store: Store<Version>,
  name: string,
  intent: Intent,
): Promise<Read<Version>> {
  return readOne(store, { kind: "lock", name, intent }, "under test");
}

export function readJob<Version>(
  store: Store<Version>,
  name: string,
  intent: Intent,
): Promise<Read<Version>> {
  return readOne(store, { kind: "job", name, intent }, "under test");
}

export function swapKey<Version>(
  store: Store<Version>,
  key: string,
  next: LockRecord,
  condition: Condition<Version>,
): Promise<FinalOutcome<Version>> {
  return writeOne(store, lockWrite(key, next, condition.seen), condition);
}

export function swapJob<Version>(
  store: Store<Version>,
  ...args: Parameters<typeof jobWrite<Version>>
): Promise<FinalOutcome<Version>> {
  const write = jobWrite(...args);
  return writeOne(store, write, { seen: write.seen, underMetadata: false });
}
