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
  Condition,
  MetadataLocation,
  Read,
  Stored,
  Swapped,
  Written,
} from "../../store/store.js";
import { good, warning } from "../shared/findings.js";
import { fieldOf } from "../shared/field-of.js";
import { requestFaultOf } from "../shared/http-agent.js";
import { clockIn } from "../shared/http.js";
import { formatRecord, parseRecord, recordIn } from "../shared/record-text.js";
import { notALockRecord, orDenied } from "../../store/backend-errors.js";
import { shareConnection, type SharedConnection } from "../shared/kept-connection.js";
import { faultOf, isConflict, otherRegion, unconfirmed, type DynamoLike } from "./client.js";
import { dialOptions, type Operation, type Send } from "./connection.js";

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

const METADATA_KEY = "meta";
const RECORD_PREFIX = "key ";
const JOB_PREFIX = "job ";

export class DynamoStore implements Store<string> {
  readonly metadataLocation: MetadataLocation;
  readonly connectivity: SharedConnection<Send>;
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

  /**
   * Reads both items in one request, which has no defined order. So the key's record may be from a later
   * incarnation than the metadata record. A subsequent write detects that when it reads the metadata record again.
   */
  async read(key?: string): Promise<Read<string>> {
    const { name } = this.#options;
    const ids = key === undefined ? [METADATA_KEY] : [METADATA_KEY, RECORD_PREFIX + key];
    const { date, items } = await this.#getItems(ids);
    const [metadata, record] = items;

    const [theirs, ours] = [textIn(metadata, "region"), await this.#client.config.region()];
    if (theirs !== undefined && theirs !== ours) throw otherRegion(name, theirs, ours);

    const now = clockIn(name, date);
    return {
      now,
      wall: now,
      metadata: storedTextOf(metadata),
      origin: "",
      serverId: "",
      key: key === undefined || record === undefined ? undefined : this.#recordIn(record, key),
    };
  }

  async swap(
    key: string,
    next: LockRecord,
    { seen, underMetadata }: Condition<string>,
  ): Promise<"conflict" | Written<string>> {
    const written = await this.#write(recordItem(key, next), seen.key?.version);
    if (written === undefined) return "conflict";
    if (!underMetadata) return { version: written };

    try {
      const { metadata } = await this.read();
      if (metadata?.version === seen.metadata?.version) return { version: written };

      const before = seen.key?.value ?? { ...EMPTY_RECORD, retainUntil: next.retainUntil };
      await this.#write(recordItem(key, before), written);
      return "conflict";
    } catch (error) {
      // The lock has been written, even if this error's code says that nothing was done.
      throw unconfirmed(this.#options.name, error);
    }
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
    const { Items = [], LastEvaluatedKey, date } = await this.#scan({ cursor, pageSize });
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

  async swapJob(name: string, text: string, { job }: Read<string>): Promise<Swapped> {
    const written = await this.#write({ key: { S: JOB_PREFIX + name }, text: { S: text } }, job?.version);
    return written === undefined ? "conflict" : "written";
  }

  /** Scans the whole table, which has no sort key to query by. */
  async listJobs(request: PageRequest): Promise<ListPage> {
    const { Items = [], LastEvaluatedKey } = await this.#scan(request);
    const ids = Items.map((item) => textIn(item, "key") ?? "");
    const names = ids.filter((id) => id.startsWith(JOB_PREFIX)).map((id) => id.slice(JOB_PREFIX.length));
    return { keys: names, next: textIn(LastEvaluatedKey, "key") };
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
      const what = "the read was throttled and is incomplete";
      throw new BackendError("BACKEND_BUSY", { backend: name, what });
    }
    return { date, items: ids.map((id) => Responses?.[table]?.find((item) => textIn(item, "key") === id)) };
  }

  #scan({ cursor, pageSize }: PageRequest): Promise<Answer> {
    const ExclusiveStartKey = cursor === undefined ? undefined : { key: { S: cursor } };
    const page = { TableName: this.#options.table, Limit: pageSize, ExclusiveStartKey, ConsistentRead: true };
    return this.#fetch("scan", page);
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
      await new Promise((resolve) => setImmediate(resolve));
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
  const Keys = ids.map((id) => ({ key: { S: id } }));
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
    "enable Time to Live on the attribute retainUntil",
  );
}
