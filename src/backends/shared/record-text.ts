/** The record of a key as JSON, which a person who looks into the store can read. */
import type { LockRecord } from "../../protocol/lock-record.js";
import { noRecord } from "../../store/backend-errors.js";

/** Writes a record. It includes the key, since a store may know only its hash. */
export function formatRecord(key: string, { lock, counter, retainUntil }: LockRecord): string {
  return JSON.stringify({
    ql: 1,
    key,
    // JSON leaves out what is undefined.
    owner: lock?.owner,
    fence: lock?.fence.toString(),
    expiresAt: lock && Math.ceil(lock.expiresAt),
    counter: counter.toString(),
    retainUntil: Math.ceil(retainUntil),
  });
}

/** Reads a record. Throws `BACKEND_WRONG_TYPE` for any other text. */
export function parseRecord(
  text: string,
  where: { readonly backend: string; readonly key: string },
): LockRecord {
  const record = recordIn(text);
  if (record?.key !== where.key) throw noRecord(where.backend, where.key);
  return record.value;
}

/** Reads the key of a record, for listing; undefined if the text is no record. */
export function keyOfRecord(text: string): string | undefined {
  return recordIn(text)?.key;
}

/** Reads a record with its key, for listing; undefined if the text is no record. */
export function recordIn(text: string): { readonly key: string; readonly value: LockRecord } | undefined {
  const { ql, key, owner, fence, expiresAt, counter, retainUntil } = fieldsOf(text);
  if (ql !== 1 || typeof key !== "string") return undefined;
  if (!isCount(counter) || typeof retainUntil !== "number") return undefined;
  const value = { lock: undefined, counter: BigInt(counter), retainUntil };
  if (owner === undefined) return { key, value };
  if (typeof owner !== "string" || !isCount(fence) || typeof expiresAt !== "number") return undefined;
  return { key, value: { ...value, lock: { owner, fence: BigInt(fence), expiresAt } } };
}

/** None for a text that is no JSON. */
function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(text)) as Readonly<Record<string, unknown>>;
  } catch {
    return {};
  }
}

function isCount(value: unknown): value is string {
  return typeof value === "string" && /^\d{1,16}$/.test(value);
}
