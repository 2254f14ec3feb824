/**
 * Several conditional updates as one ordered command, which waits for the journal or the majority only once.
 */
import { isError } from "../../core/errors/is-error.js";
import { BackendError, messageOf } from "../../core/errors/errors.js";
import { fieldOf } from "../shared/field-of.js";
import { METADATA, type BulkResult, type Collection } from "./client.js";
import { isDuplicate } from "./faults.js";

export interface UpdateCommand {
  readonly creations: readonly Creation[];
  /** The metadata record that the updates depend on. It is checked before and after them. */
  readonly metadata: { readonly value: string; readonly version: string } | undefined;
  readonly updates: readonly Update[];
}

/** Does nothing if the document exists. */
export interface Creation {
  readonly id: string | object;
  readonly fields: object;
}

export interface Update {
  readonly filter: { readonly _id: string | object; readonly [field: string]: unknown };
  readonly fields: object;
  /** The document's version after the update. */
  readonly version: string;
}

/** The error code for an attempt to change an `_id`. */
const IMMUTABLE_FIELD = 66;

/**
 * Resolves to the number of updates that matched. It uses `bulkWrite`, because the driver retries that after
 * a failover, and the server then repeats none of the statements that it has already run.
 */
export async function updateAll(
  collection: Collection,
  { creations, metadata, updates }: UpdateCommand,
  { name: backend, options }: { readonly name: string; readonly options: object },
): Promise<number> {
  const preparations = creations.map(({ id, fields }) => upsert({ _id: id }, fields));
  if (metadata !== undefined) preparations.push(checkMetadata({ v: metadata.version }));
  const operations = [
    ...preparations,
    ...updates.map(({ filter, fields }) => ({ updateOne: { filter, update: { $set: fields } } })),
  ];
  // The server may stall between two statements, while it is quarantined or retired.
  if (metadata !== undefined) operations.push(checkMetadata({ v: metadata.version }));

  let result: BulkResult;
  try {
    result = await collection.bulkWrite(operations, { ...options, ordered: true });
  } catch (error) {
    const stoppedAt = Number(fieldOf(error, "writeErrors", "0", "index"));
    const isConflict = fieldOf(error, "code") === IMMUTABLE_FIELD || isDuplicate(error);
    if (isConflict && stoppedAt < preparations.length) return 0;
    if (!(stoppedAt > preparations.length)) throw unwrapped(error);

    // The server's own error could claim that nothing was written, and the locker wouldn't release the
    // earlier locks.
    const isLastCheck = isConflict && stoppedAt === preparations.length + updates.length;
    const reason = isLastCheck ? "the server was quarantined or lost its data" : messageOf(error);
    const detail = `a batch of writes failed midway: ${reason}`;
    throw new BackendError("BACKEND_REFUSED", { backend, detail }, error);
  }

  // A server that only imitates MongoDB might carry on. Its grants must not count, since it may have lost its
  // data.
  if (Object.keys(result.upsertedIds).some((index) => Number(index) >= creations.length)) {
    const detail = "it has lost its metadata record, and did not reject a write that depends on it";
    throw new BackendError("BACKEND_REFUSED", { backend, detail });
  }
  // Each of the other statements has either matched or inserted one document.
  return result.matchedCount + result.upsertedCount - (operations.length - updates.length);
}

/** `bulkWrite` wraps even a network error, which would then look like a rejection by the server. */
function unwrapped(error: unknown): unknown {
  const original = fieldOf(error, "errorResponse");
  return isError(original) ? original : error;
}

/** If nothing matches, the server would have to insert a document with two different ids, and refuses. */
function checkMetadata(filter: object): object {
  return upsert({ _id: METADATA, ...filter }, { _id: { ql: "never" } });
}

function upsert(filter: object, fields: object): object {
  return { updateOne: { filter, update: { $setOnInsert: fields }, upsert: true } };
}
