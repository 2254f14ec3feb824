/** Checks fencing tokens in MongoDB, for one document and without a transaction. The document stores its own mark. */
import {
  DocumentMissingError,
  InvalidOptionError,
  MarkCorruptError,
  StaleTokenError,
} from "../errors/errors.js";
import { optionNames, rejectUnknownOptions } from "../errors/validate.js";
import { tokenIn } from "../protocol/token.js";
import { checkLease, type CheckedLease, type GuardedLease } from "./lease.js";

export type { GuardedLease } from "./lease.js";

/** A `Collection` of the mongodb driver, version 4 or later. */
export interface MongodbGuardCollection<Found> {
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- the driver and Mongoose have types of their own
  findOneAndUpdate(...args: any[]): PromiseLike<Found | null>;
  // eslint-disable-next-line @typescript-eslint/no-explicit-any
  findOne(...args: any[]): PromiseLike<unknown>;
  // eslint-disable-next-line @typescript-eslint/no-explicit-any
  updateOne(...args: any[]): PromiseLike<{ readonly matchedCount?: unknown }>;
}

/** A model of Mongoose 6 or later. */
export interface MongooseGuardModel<Found> extends MongodbGuardCollection<unknown> {
  /** Never called. It tells TypeScript the type of the model's documents. */
  hydrate(stored: object): Found;
}

/** Options for {@link guardMongodb}. */
export interface MongodbGuardOptions {
  /** The top-level field in which the document stores its high-water mark. Default "fence". */
  readonly field?: string | undefined;
}

/** A document that older holders can no longer change; see {@link guardMongodb}. */
export interface GuardedDocument<Found> {
  /**
   * The document as the guard read it, which `update` doesn't refresh. With Mongoose, its `save()` is guarded too. It
   * then throws like `update`, and writes even if nothing has changed.
   */
  readonly document: Found;
  /**
   * Applies update operators, such as `{ $set: { balance: 120 } }`, unless a newer holder has read the document. You can
   * call it many times. Replacements and pipelines are rejected, because they could drop the high-water mark.
   *
   * @throws StaleTokenError, DocumentMissingError (in both cases, nothing was written), InvalidOptionError, and the
   * driver's own errors, unchanged: after a lost connection the write may have been applied.
   */
  update(operators: Readonly<Record<`$${string}`, object>>): Promise<void>;
}

/**
 * Reads one document and stores the lease's token in it, in a single atomic operation. From then on, older holders can
 * neither read nor change the document through a guard. Resolves to null if no document matches, and never creates one.
 *
 * `filter` should identify the document, by `_id` or another unique field. Check its state afterwards, because a
 * document that doesn't match isn't fenced. Always use the same lock key for a document. Existing documents need no
 * migration, but a Mongoose schema must declare `fence: Number`. Equal tokens pass.
 *
 * The read and each write take one round trip, and a rejected write takes two. They go to the primary, with your
 * collection's write concern. Unless that is "majority", a failover can roll back the mark along with the data. The guard
 * doesn't protect other documents, or writes that skip it. Deleting or replacing the document drops its mark.
 *
 * @example
 * ```ts
 * import type { Collection } from "mongodb";
 * import { guardMongodb, type GuardedLease } from "quorum-lock/guard/mongodb";
 *
 * type Accounts = Collection<{ _id: string; balance: number }>;
 *
 * export async function deposit(accounts: Accounts, lease: GuardedLease, amount: number): Promise<void> {
 *   const account = await guardMongodb(accounts, lease, { _id: lease.key });
 *   if (account === null) throw new Error("no such account");
 *   await account.update({ $set: { balance: account.document.balance + amount } });
 * }
 * ```
 *
 * @throws StaleTokenError, MarkCorruptError, InvalidKeyError, InvalidOptionError. Errors from the driver or Mongoose
 * are passed on unchanged.
 */
export function guardMongodb<Found extends object>(
  collection: MongodbGuardCollection<Found> & { readonly hydrate?: never },
  lease: GuardedLease,
  filter: Readonly<Record<string, unknown>>,
  options?: MongodbGuardOptions,
): Promise<GuardedDocument<Found> | null>;
/** The same for a Mongoose model, whose schema must declare `fence: Number`. */
export function guardMongodb<Found extends object>(
  model: MongooseGuardModel<Found>,
  lease: GuardedLease,
  filter: Readonly<Record<string, unknown>>,
  options?: MongodbGuardOptions,
): Promise<GuardedDocument<Found> | null>;
export async function guardMongodb<Found extends object>(
  collection: MongodbGuardCollection<Found>,
  lease: GuardedLease,
  filter: Readonly<Record<string, unknown>>,
  options: MongodbGuardOptions = {},
): Promise<GuardedDocument<Found> | null> {
  const { key, token } = checkLease(lease);
  const field = fieldIn(options);
  const documents = documentsOf(collection, field);
  if (!isPlainObject(filter)) {
    throw new InvalidOptionError("guardMongodb(filter)", "a filter, such as { _id: id }", filter);
  }

  // The token isn't part of the filter, where it would make a stale holder's document look missing, or select another
  // one. `$max` creates a missing field, and leaves a higher mark alone.
  const document = await documents.findAndUpdate(filter, { $max: { [field]: token } });
  if (document === null) return null;

  const highest = markIn(document, field);
  if (highest === undefined || highest < token) throw new MarkCorruptError(key, `${documents.name}.${field}`);
  if (highest > token) throw new StaleTokenError(key, { token, highest });

  const id: unknown = Reflect.get(document, "_id");
  const read: FencedRead = { collection, documents, field, id, lease: { key, token } };
  if (isMongooseDocument(document)) guardSave(document, read);
  return { document, update: (operators) => update(read, operators) };
}

/** A document in which a holder has stored its token. */
interface FencedRead {
  readonly collection: MongodbGuardCollection<object>;
  readonly documents: Documents<object>;
  readonly field: string;
  readonly id: unknown;
  readonly lease: CheckedLease;
}

/**
 * The mark must equal the token, and not merely be no higher. Suppose B reads the document, and a failover rolls back
 * B's mark. The older holder A can then write again, and B would overwrite that update.
 */
async function update(read: FencedRead, operators: object): Promise<void> {
  const { collection, documents, field, id, lease } = read;
  checkOperators(operators, field);

  const { matchedCount } = await collection.updateOne({ _id: id, [field]: lease.token }, operators);
  // Mongoose's strict mode drops unknown fields, and sends nothing if none is left.
  if (matchedCount === undefined) {
    throw new InvalidOptionError(
      "update(operators)",
      "an update of fields that are in the schema",
      operators,
    );
  }
  if (Number(matchedCount) > 0) return;
  throw (await rejectionOf(read)) ?? new DocumentMissingError(lease.key, documents.name);
}

/** Why a write matched nothing. Undefined if the document still has the holder's token. */
async function rejectionOf({ documents, field, id, lease }: FencedRead): Promise<Error | undefined> {
  const highest = markIn(await documents.findNewest({ _id: id }), field);
  if (highest === undefined || highest < lease.token)
    return new DocumentMissingError(lease.key, documents.name);
  return highest > lease.token ? new StaleTokenError(lease.key, { token: lease.token, highest }) : undefined;
}

/** Goes through a string, because the driver's options may turn a number into a `Double` or a `Long`. */
function markIn(document: unknown, field: string): number | undefined {
  return tokenIn(String(Reflect.get(Object(document), field)));
}

interface MongooseDocument {
  set(path: string, value: unknown): unknown;
  markModified(path: string): void;
  save(...args: unknown[]): Promise<unknown>;
}

function isMongooseDocument(document: object): document is MongooseDocument {
  return typeof Reflect.get(document, "markModified") === "function";
}

/** What `save()` throws if its filter matches nothing. */
const UNMATCHED_SAVE: ReadonlySet<string> = new Set(["DocumentNotFoundError", "VersionError"]);

/** Mongoose users change a document and call `save()`, which would otherwise filter by `_id` alone. */
function guardSave(document: MongooseDocument, read: FencedRead): void {
  const { field, lease } = read;
  const unguardedSave = document.save.bind(document);

  async function save(...args: unknown[]): Promise<unknown> {
    // After `overwrite()`, Mongoose would unset the mark. And without a change, it would look for the mark with the
    // application's read preference, perhaps on a secondary that doesn't have it yet.
    document.set(field, lease.token);
    document.markModified(field);
    try {
      return await unguardedSave(...args);
    } catch (error) {
      if (!(error instanceof Error && UNMATCHED_SAVE.has(error.name))) throw error;
      throw (await rejectionOf(read)) ?? error;
    }
  }

  // Mongoose adds `$where` to the filter of `save()`. A hook may assign conditions of its own, which must not replace ours.
  const withMark = (conditions: unknown): object => ({ ...(conditions as object), [field]: lease.token });
  let where = withMark(Reflect.get(document, "$where"));
  Object.defineProperties(document, {
    $where: {
      get: () => where,
      set(conditions) {
        where = withMark(conditions);
      },
    },
    save: { value: save, writable: true, configurable: true },
  });
}

/** Hides the differences between the driver and Mongoose. */
interface Documents<Found> {
  readonly name: string;
  /** Resolves to the document as it is after the update. */
  findAndUpdate(filter: object, operators: object): PromiseLike<Found | null>;
  /** Reads the newest version. A secondary or a majority read may not show a newer holder's mark yet. */
  findNewest(filter: object): PromiseLike<unknown>;
}

const AFTER = { returnDocument: "after" };
const NEWEST = { readPreference: "primary", readConcern: { level: "local" } };

interface WriteSettings {
  readonly writeConcern?: { readonly w?: unknown };
}

interface DriverCollection extends WriteSettings {
  readonly collectionName: string;
}

interface MongooseModel {
  readonly modelName: string;
  readonly base: { readonly version: string };
  readonly db: { readonly client?: WriteSettings };
  readonly schema: {
    readonly options: WriteSettings;
    path(name: string): { readonly instance: string } | undefined;
  };
}

/** Throws `INVALID_OPTION` for anything on which the guard couldn't work. */
function documentsOf<Found>(collection: MongodbGuardCollection<Found>, field: string): Documents<Found> {
  const invalid = (rule: string, got: unknown): Error =>
    new InvalidOptionError("guardMongodb(collection)", rule, got);
  const checkAcknowledged = (writeConcern: WriteSettings["writeConcern"]): void => {
    if (writeConcern?.w === 0) throw invalid("a collection whose writes are acknowledged", "w: 0");
  };
  if (typeof collection?.findOneAndUpdate !== "function") {
    throw invalid("a collection, such as db.collection(name), or a Mongoose model", collection);
  }

  if (!("schema" in collection)) {
    const { collectionName, writeConcern } = collection as unknown as DriverCollection;
    checkAcknowledged(writeConcern);
    return {
      name: collectionName,
      async findAndUpdate(filter, operators) {
        // Drivers before version 6 wrap the document by default, so ask all of them to.
        const result = await collection.findOneAndUpdate(filter, operators, {
          ...AFTER,
          includeResultMetadata: true,
        });
        return (result as { readonly value: Found | null }).value;
      },
      findNewest: (filter) => collection.findOne(filter, { ...NEWEST }),
    };
  }

  const { modelName, base, db, schema } = collection as unknown as MongooseModel;
  // Mongoose 5 returns the document from before our update, and reports a write that succeeded as one that wasn't sent.
  if (Number.parseInt(base.version) < 6)
    throw invalid("a model of Mongoose 6 or later", `Mongoose ${base.version}`);
  checkAcknowledged(schema.options.writeConcern ?? db.client?.writeConcern);
  // Strict mode would silently drop an undeclared field from our updates, and `strictQuery` from our filters.
  if (schema.path(field)?.instance !== "Number") {
    throw invalid(`a model whose schema declares "${field}: Number"`, modelName);
  }
  // Includes the mark even if the schema hides it with `select: false`.
  const projection = `+${field}`;
  return {
    name: modelName,
    // To the application this is a read, so it must not change `updatedAt`.
    findAndUpdate: (filter, operators) =>
      collection.findOneAndUpdate(filter, operators, { ...AFTER, projection, timestamps: false }),
    findNewest: (filter) => collection.findOne(filter, projection, { ...NEWEST }),
  };
}

function checkOperators(operators: object, field: string): void {
  const entries = isPlainObject(operators) ? Object.entries(operators) : [];
  if (
    entries.length === 0 ||
    !entries.every(([name, paths]) => name.startsWith("$") && isPlainObject(paths))
  ) {
    const rule = "update operators, such as { $set: { … } }, and not a replacement or a pipeline";
    throw new InvalidOptionError("update(operators)", rule, operators);
  }

  for (const [name, paths] of entries) {
    const changed =
      name === "$rename" ? Object.entries(paths as object).flat() : Object.keys(paths as object);
    if (changed.includes(field)) {
      const rule = `an update that leaves the guard's field "${field}" alone`;
      throw new InvalidOptionError("update(operators)", rule, `${name} of ${field}`);
    }
  }
}

const FIELD = /^[A-Za-z_]\w*$/;

function fieldIn(options: MongodbGuardOptions): string {
  const known = optionNames<MongodbGuardOptions>({ field: true });
  rejectUnknownOptions(options, known, "the options of guardMongodb()");
  const { field = "fence" } = options;
  if (typeof field === "string" && FIELD.test(field) && field !== "_id") return field;
  const rule = 'a name of letters, digits and "_", other than "_id"';
  throw new InvalidOptionError({ call: "guardMongodb", name: "field" }, rule, field);
}

/** False for an array or an `ObjectId`. It doesn't compare with `Object.prototype`, which differs under Jest. */
function isPlainObject(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
