/**
 * The metadata record, stored in two keys. The first is permanent. The second has a lease that times the
 * quarantine, because etcd exposes no clock.
 */
import { randomBytes } from "node:crypto";
import { formatMetadata, parseMetadata } from "../../core/protocol/metadata-format.js";
import type { Read, Swapped } from "../../core/store/store.js";
import { orDenied } from "../../core/store/backend-errors.js";
import type { EtcdHeader } from "./client.js";
import type { EtcdConnection } from "./connection.js";
import { NOW, type Leases } from "./leases.js";
import { ABSENT, put, remove, sameText, textOf, unchanged, type Revisions } from "./operations.js";
import type { Found } from "./transactions.js";

/** Holds the cluster's id. It is shared by all prefixes. */
const SERVER_KEY = Buffer.from("quorum-lock/server");

export class MetadataKeys {
  readonly keys: readonly [Buffer, Buffer];
  readonly #connection;
  readonly #leases;
  #server: { readonly incarnation: string; readonly id: string } | undefined;
  #latest: { readonly header: EtcdHeader; readonly state: Promise<Read<Revisions>> } | undefined;

  constructor(connection: EtcdConnection, leases: Leases, prefix: string) {
    this.#connection = connection;
    this.#leases = leases;
    this.keys = [Buffer.from(`${prefix}/meta`), Buffer.from(`${prefix}/quarantine`)];
  }

  /** Transaction conditions that hold if both keys are unchanged. */
  same(seen: Revisions | undefined): readonly object[] {
    const [metadataKey, quarantineKey] = this.keys;
    if (seen === undefined) return [unchanged(metadataKey, ABSENT)];
    return [...sameText(metadataKey, seen), unchanged(quarantineKey, seen.second)];
  }

  /** `found` must start with the values of {@link keys}. */
  in(answer: Found): Promise<Read<Revisions>> {
    // The reads of a batch share their header and these keys, so the record is only decoded once.
    if (this.#latest?.header !== answer.header)
      this.#latest = { header: answer.header, state: this.#decode(answer) };
    return this.#latest.state;
  }

  async #decode({ header, found: [metadata, quarantine] }: Found): Promise<Read<Revisions>> {
    const basis = { now: NOW, wall: undefined, origin: header.cluster_id };
    if (metadata === undefined) return { ...basis, metadata: undefined, serverId: this.#server?.id ?? "" };

    const text = textOf(metadata.value);
    const version: Revisions = {
      text,
      first: metadata.mod_revision,
      second: quarantine?.mod_revision ?? ABSENT,
      lease: quarantine?.lease ?? ABSENT,
    };
    const parsed = parseMetadata(text);
    if (parsed === undefined) return { ...basis, metadata: { value: text, version }, serverId: "" };

    const serverId = await this.#idOfServer(parsed.incarnation);
    if (quarantine === undefined) return { metadata: { value: text, version }, serverId, ...basis };

    const { lease } = quarantine;
    const quarantinedUntil = lease === ABSENT ? Number.MAX_SAFE_INTEGER : await this.#leases.endOf(lease);
    const value = formatMetadata({ ...parsed, quarantinedUntil });
    return { ...basis, metadata: { value, version }, serverId };
  }

  async swap(text: string, seen: Revisions | undefined, origin: string): Promise<Swapped> {
    const [metadataKey, quarantineKey] = this.keys;
    const metadata = parseMetadata(text);
    const quarantinedUntil = metadata?.quarantinedUntil ?? 0;
    const quarantineMs = quarantinedUntil - NOW.atMostMs;

    // The same incarnation keeps its lease. One for the remaining whole seconds would end too early.
    const keepsLease =
      metadata !== undefined && parseMetadata(seen?.text ?? "")?.incarnation === metadata.incarnation;
    const lease = quarantineMs > 0 && !keepsLease ? await this.#leases.grant(quarantineMs) : undefined;

    // Times mean nothing without a clock.
    const timeless = metadata && { ...metadata, quarantinedUntil: 0 };
    const success = [
      put(metadataKey, timeless === undefined ? text : formatMetadata(timeless)),
      ...(lease === undefined ? [] : [put(quarantineKey, metadata?.incarnation ?? "", lease)]),
      ...(quarantineMs > 0 || keepsLease ? [] : [remove(quarantineKey)]),
    ];

    const succeeded = await this.#connection.call(async ({ kv }) => {
      // A transaction can't compare the cluster id, so we ask for it on the same connection.
      const { header } = await kv.txn({ compare: [], success: [] });
      return header.cluster_id === origin && (await kv.txn({ compare: this.same(seen), success })).succeeded;
    });
    if (!keepsLease) this.#leases.drop(succeeded ? seen?.lease : lease);
    return succeeded ? "written" : "conflict";
  }

  /**
   * The id that all prefixes share, created on first use. "" if the user's roles only allow its own prefix.
   * etcd's cluster id wouldn't do, because two clusters that were started with the same settings have the
   * same one.
   */
  async #idOfServer(incarnation: string): Promise<string> {
    if (this.#server?.incarnation === incarnation) return this.#server.id;
    // Read first, because an etcd that is over its quota rejects every transaction that might write.
    const id = await this.#readServerId()
      .then((found) => found ?? this.#makeServerId())
      .catch(orDenied(""));
    this.#server = { incarnation, id };
    return id;
  }

  async #readServerId(): Promise<string | undefined> {
    const { kvs } = await this.#connection.call(({ kv }) => kv.range({ key: SERVER_KEY }));
    return kvs[0] && textOf(kvs[0].value);
  }

  async #makeServerId(): Promise<string> {
    const made = randomBytes(16).toString("hex");
    const request = {
      compare: [unchanged(SERVER_KEY, ABSENT)],
      success: [put(SERVER_KEY, made)],
      failure: [{ request_range: { key: SERVER_KEY } }],
    };
    const { responses } = await this.#connection.txn(request);
    const found = responses[0]?.response_range?.kvs[0];
    return found === undefined ? made : textOf(found.value);
  }
}
