/**
 * A DynamoDB table as a store with compare-and-swap. Each key has an item, and so does the metadata record. Every
 * write gives its item a new random version, and is conditional on the version that was read.
 *
 * A write can't be conditional on a second item, the metadata record. A transaction can, but concurrent
 * transactions that check the same item reject each other. So a write that depends on the metadata record reads it
 * again afterwards, and undoes itself if it has changed. The lock isn't reported as granted before that. If the
 * client dies in between, an orphaned lock blocks the key until it expires.
 */
import { randomUUID } from "node:crypto";
import type { HealthCheck, Finding, ListPage, ListRequest, PageRequest } from "../../store/backend.js";
import { BackendError } from "../../errors/errors.js";
import { withoutExpired, EMPTY_RECORD, type LockRecord } from "../../protocol/lock-record.js";
import type {
  Store,
  Batches,
  Condition,
  MetadataLocation,
  Read,
  Stored,
  Swap,
  Swapped,
  Written,
} from "../../store/store.js";
import { good, warning } from "../shared/findings.js";
import { fieldOf } from "../shared/field-of.js";
import { requestFaultOf } from "../connection/http-agent.js";
import { clockIn } from "../shared/http.js";
import { formatRecord, LOCK_MARKER, parseRecord, recordIn } from "../shared/record-text.js";
import { notALockRecord, orDenied } from "../../store/backend-errors.js";
import { shareConnection, type SharedConnection } from "../connection/kept-connection.js";
import { faultOf, isConflict, otherRegion, unconfirmed, type DynamoLike } from "./client.js";
import { dialOptions, type Operation, type Send } from "./connection.js";
import { realTime } from "../../real-time.js";

export interface DynamoStoreOptions {
  readonly name: string;
  readonly table: string;
}

/** Any item, including those of other applications. */
type Item = Readonly<Record<string, { readonly S?: string; readonly N?: string } | undefined>>;

/** The response fields that we use. Each operation returns some of them. */
interface Answer {
  readonly date?: unknown;
  readonly Responses?: Readonly<Record<string, readonly Item[]>>;
  readonly UnprocessedKeys?: object;
  readonly Items?: readonly Item[];
  readonly LastEvaluatedKey?: Item;
  readonly TimeToLiveDescription?: { readonly AttributeName?: string; readonly TimeToLiveStatus?: string };
}

type Outcome = "conflict" | Written<string>;

/** Each write of a batch is a request of its own. Four batches then fit in the SDK's default of 50 sockets. */
const MAX_KEYS = 12;
const METADATA_KEY = "meta";
const RECORD_PREFIX = "key ";
const JOB_PREFIX = "job ";

const UNRELEASED_LOCKS = {
  FilterExpression: "contains(#text, :marker)",
  ExpressionAttributeNames: { "#text": "text" },
  ExpressionAttributeValues: { ":marker": { S: LOCK_MARKER } },
};
const JOB_KEYS = {
  FilterExpression: "begins_with(#key, :prefix)",
  ProjectionExpression: "#key",
  ExpressionAttributeNames: { "#key": "key" },
  ExpressionAttributeValues: { ":prefix": { S: JOB_PREFIX } },
};

export class DynamoStore implements Store<string> {
  readonly metadataLocation: MetadataLocation;
  readonly connectivity: SharedConnection<Send>;
  readonly batches: Batches<string> = {
    maxKeys: MAX_KEYS,
    readMany: (keys) => this.#readMany(keys),
    swapMany: (swaps) => this.#swapMany(swaps),
  };
  readonly #client;
  readonly #options;

  constructor(client: DynamoLike, options: DynamoStoreOptions) {
    this.metadataLocation = {
      description: `the item "${METADATA_KEY}" of the table ${options.table}`,
      namespaceOption: "table",
    };
    const firstRead = itemsRequest(options.table, [METADATA_KEY]);
    this.connectivity = shareConnection(client, dialOptions(client, options.name, firstRead));
    this.#client = client;
    this.#options = options;
  }

  async read(key?: string): Promise<Read<string>> {
    if (key === undefined) return (await this.#readItems([])).state;
    return (await this.#readMany([key]))[0] as Read<string>;
  }

  async #readMany(keys: readonly string[]): Promise<Read<string>[]> {
    const { state, items } = await this.#readItems(keys.map((key) => RECORD_PREFIX + key));
    return keys.map((key, i) => ({ ...state, key: items[i] && this.#recordIn(items[i], key) }));
  }

  /**
   * One request, which has no defined order. So a key's record may be from a later incarnation than the metadata
   * record. A subsequent write detects that when it reads the metadata record again.
   */
  async #readItems(
    ids: readonly string[],
  ): Promise<{ readonly state: Read<string>; readonly items: readonly (Item | undefined)[] }> {
    const { name } = this.#options;
    const {
      date,
      items: [metadata, ...items],
    } = await this.#getItems([METADATA_KEY, ...ids]);

    const [theirs, ours] = [textIn(metadata, "region"), await this.#client.config.region()];
    if (theirs !== undefined && theirs !== ours) throw otherRegion(name, theirs, ours);

    const now = clockIn(name, date);
    return { state: { now, wall: now, metadata: storedTextOf(metadata), origin: "", serverId: "" }, items };
  }

  async swap(key: string, next: LockRecord, condition: Condition<string>): Promise<Outcome> {
    const swap = { key, next, condition };
    return (await this.#confirm([swap], [await this.#writeRecord(swap)]))[0] as Outcome;
  }

  /** DynamoDB's own batches have no conditions, so these writes only share the second read of the metadata record. */
  async #swapMany(swaps: readonly Swap<string>[]): Promise<readonly (Outcome | BackendError)[]> {
    const writes = await Promise.allSettled(swaps.map((swap) => this.#writeRecord(swap)));
    const versions = writes.map((write) => (write.status === "fulfilled" ? write.value : undefined));
    const outcomes = await this.#confirm(swaps, versions);
    return writes.map((write, i) =>
      write.status === "fulfilled" ? (outcomes[i] as Outcome) : (write.reason as BackendError),
    );
  }

  #writeRecord({ key, next, condition: { seen } }: Swap<string>): Promise<string | undefined> {
    return this.#write(recordItem(key, next), seen.key?.version);
  }

  /** Undoes the writes if they depend on a metadata record that has changed. `versions` are those that they wrote. */
  async #confirm(
    swaps: readonly Swap<string>[],
    versions: readonly (string | undefined)[],
  ): Promise<readonly Outcome[]> {
    const [{ condition }] = swaps as readonly [Swap<string>];
    const outcomes = versions.map((version) => (version === undefined ? "conflict" : { version }));
    if (!condition.underMetadata || outcomes.every((outcome) => outcome === "conflict")) return outcomes;

    try {
      const { metadata } = await this.read();
      if (metadata?.version === condition.seen.metadata?.version) return outcomes;

      await Promise.all(swaps.map((swap, i) => this.#undo(swap, versions[i])));
      return swaps.map(() => "conflict");
    } catch (error) {
      // The locks have been written, even if this error's code says that nothing was done.
      throw unconfirmed(this.#options.name, error);
    }
  }

  async #undo({ key, next, condition: { seen } }: Swap<string>, written: string | undefined): Promise<void> {
    if (written === undefined) return;
    await this.#write(
      recordItem(key, seen.key?.value ?? { ...EMPTY_RECORD, retainUntil: next.retainUntil }),
      written,
    );
  }

  async swapMetadata(text: string, seen: string | undefined): Promise<Swapped> {
    const item = {
      key: { S: METADATA_KEY },
      text: { S: text },
      region: { S: await this.#client.config.region() },
    };
    return (await this.#write(item, seen)) === undefined ? "conflict" : "written";
  }

  async list({ prefix, cursor, pageSize }: ListRequest): Promise<ListPage> {
    const { Items = [], LastEvaluatedKey, date } = await this.#scan({ cursor, pageSize }, UNRELEASED_LOCKS);
    const now = clockIn(this.#options.name, date);
    const records = Items.flatMap((item) => recordIn(textIn(item, "text") ?? "") ?? []);
    const locked = records.filter(({ value }) => withoutExpired(value, now).lock !== undefined);
    const keys = locked.map(({ key }) => key).filter((key) => key.startsWith(prefix));
    return { keys, next: textIn(LastEvaluatedKey, "key") };
  }

  /** Takes two requests, because one would read the two items in any order. */
  async readJob(name: string): Promise<Read<string>> {
    const { items } = await this.#getItems([JOB_PREFIX + name]);
    return { ...(await this.read()), job: storedTextOf(items[0]) };
  }

  async swapJob(name: string, text: string, { job }: Read<string>, retainUntil?: number): Promise<Outcome> {
    const expiry =
      retainUntil === undefined ? {} : { retainUntil: { N: String(Math.ceil(retainUntil / 1_000)) } };
    const version = await this.#write(
      { key: { S: JOB_PREFIX + name }, text: { S: text }, ...expiry },
      job?.version,
    );
    return version === undefined ? "conflict" : { version };
  }

  /** Scans the whole table, which has no sort key to query by. */
  async listJobs(request: PageRequest): Promise<ListPage> {
    const { Items = [], LastEvaluatedKey } = await this.#scan(request, JOB_KEYS);
    const ids = Items.map((item) => textIn(item, "key") ?? "");
    const names = ids.map((id) => id.slice(JOB_PREFIX.length));
    return { keys: names, next: textIn(LastEvaluatedKey, "key") };
  }

  probeWrite(): Promise<unknown> {
    return this.#write({ key: { S: METADATA_KEY } }, randomUUID());
  }

  async checkHealth(): Promise<HealthCheck> {
    const { name, table } = this.#options;
    // If the client lacks this permission, the rest is still reported.
    const found = await this.#fetch("describeTimeToLive", { TableName: table }).catch(orDenied(undefined));
    return {
      server: "Amazon DynamoDB",
      wallMs: found === undefined ? undefined : clockIn(name, found.date).atLeastMs,
      wallGrainMs: 1_000,
      findings: found === undefined ? [] : [ttlFinding(found)],
    };
  }

  async close(): Promise<void> {
    await this.connectivity.leave();
  }

  /** Returns the items in the order of `ids`. */
  async #getItems(
    ids: readonly string[],
  ): Promise<{ readonly date: unknown; readonly items: readonly (Item | undefined)[] }> {
    const { name, table } = this.#options;
    const {
      date,
      Responses,
      UnprocessedKeys = {},
    } = await this.#fetch("batchGetItem", itemsRequest(table, ids));
    // An item that throttling omitted from the response must not be mistaken for a missing one.
    if (Object.keys(UnprocessedKeys).length > 0) {
      const detail = "the read was throttled and is incomplete";
      throw new BackendError("BACKEND_BUSY", { backend: name, detail });
    }
    return { date, items: ids.map((id) => Responses?.[table]?.find((item) => textIn(item, "key") === id)) };
  }

  #scan({ cursor, pageSize }: PageRequest, filter: object): Promise<Answer> {
    const ExclusiveStartKey = cursor === undefined ? undefined : { key: { S: cursor } };
    const page = { TableName: this.#options.table, Limit: pageSize, ExclusiveStartKey, ConsistentRead: true };
    return this.#fetch("scan", { ...page, ...filter });
  }

  #recordIn(item: Item, key: string): Stored<LockRecord, string> {
    const version = textIn(item, "version");
    if (version === undefined) throw notALockRecord(this.#options.name, key);
    return { value: parseRecord(textIn(item, "text") ?? "", { backend: this.#options.name, key }), version };
  }

  /**
   * Writes the item if it still has the version `seen`, or is still missing. Resolves to its new version, or to
   * undefined on a conflict.
   */
  async #write(item: Item, seen: string | undefined): Promise<string | undefined> {
    const version = randomUUID();
    const condition =
      seen === undefined
        ? { ConditionExpression: "attribute_not_exists(#key)", ExpressionAttributeNames: { "#key": "key" } }
        : {
            ConditionExpression: "#version = :seen",
            ExpressionAttributeNames: { "#version": "version" },
            ExpressionAttributeValues: { ":seen": { S: seen } },
          };
    const Item = { ...item, version: { S: version } };
    try {
      await this.#ask("putItem", { TableName: this.#options.table, Item, ...condition });
      return version;
    } catch (error) {
      if (isConflict(fieldOf(error, "cause"))) return undefined;
      throw error;
    }
  }

  /** Retries a read once if the connection is broken, because an AWS Lambda function thaws with dead connections. */
  async #fetch(operation: Exclude<Operation, "putItem">, input: object): Promise<Answer> {
    try {
      return await this.#ask(operation, input);
    } catch (error) {
      if (fieldOf(error, "code") !== "BACKEND_DISCONNECTED") throw error;
      // Connections usually break together. After one turn of the event loop, Node has discarded them all.
      await new Promise<void>((resolve) => realTime.setImmediate(resolve));
      return this.#ask(operation, input);
    }
  }

  #ask(operation: Operation, input: object): Promise<Answer> {
    const { name } = this.#options;
    return this.connectivity.use(async ({ link, client: send }) => {
      try {
        return (await link.request(() => send(operation, input))) as Answer;
      } catch (error) {
        throw requestFaultOf(name, link, faultOf(name, error));
      }
    });
  }
}

function itemsRequest(table: string, ids: readonly string[]): object {
  // DynamoDB rejects a request that names an item twice.
  const Keys = [...new Set(ids)].map((id) => ({ key: { S: id } }));
  return { RequestItems: { [table]: { Keys, ConsistentRead: true } } };
}

function recordItem(key: string, record: LockRecord): Item {
  // DynamoDB's TTL deletes the item some time after this second, even if it is locked.
  const retainUntil = Math.ceil(Math.max(record.retainUntil, record.lock?.expiresAt ?? 0) / 1_000);
  const text = formatRecord(key, record);
  return { key: { S: RECORD_PREFIX + key }, text: { S: text }, retainUntil: { N: String(retainUntil) } };
}

/** The metadata record or a job record. */
function storedTextOf(item: Item | undefined): Stored<string, string> | undefined {
  return item && { value: textIn(item, "text") ?? "", version: textIn(item, "version") ?? "" };
}

function textIn(item: Item | undefined, attribute: string): string | undefined {
  return item?.[attribute]?.S;
}

function ttlFinding({ TimeToLiveDescription = {} }: Answer): Finding {
  const { AttributeName, TimeToLiveStatus = "" } = TimeToLiveDescription;
  if (AttributeName === "retainUntil" && TimeToLiveStatus.startsWith("ENABL")) {
    return good("storage", "expired records are deleted");
  }
  return warning(
    "storage",
    "expired records are never deleted",
    "enable Time to Live on the attribute retainUntil, unless your application needs it for another attribute of this table",
  );
}
