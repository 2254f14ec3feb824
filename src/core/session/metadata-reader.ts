/**
 * Interprets a store's read: which metadata record the backend should have, who it is, and whether it votes.
 */
import { randomBytes } from "node:crypto";
import type { BackendIdentity, Blank, Deployment, Quarantined, StatusReply } from "../store/backend.js";
import {
  durabilityOf,
  hasNewerFormat,
  hasOtherStamp,
  intactForMs,
  isWrittenHere,
  metadataOf,
  metadataStamped,
  parseMetadata,
  quarantineLeftMs,
  type FreshMetadata,
  type Metadata,
  type MetadataExpectation,
  type Durability,
} from "../protocol/metadata.js";
import { listOf, type List, type StampWrite } from "../protocol/stamp.js";
import type { ClockReading } from "../protocol/time.js";
import type { MetadataLocation, Read } from "../store/store.js";
import { foreignMetadata, otherStamp } from "../store/backend-errors.js";
import { realTime } from "../runtime/real-time.js";

export interface MetadataReaderOptions {
  readonly name: string;
  /** True if acknowledged writes survive an ordinary restart. */
  readonly durable: boolean;
  readonly deployment: Deployment;
  readonly location: MetadataLocation;
  /** Generates the random part of an incarnation. Default: 16 random bytes. */
  readonly newId?: () => string;
  /** This host's wall clock, used for a store that exposes none. Default: `Date.now`. */
  readonly wallMs?: (() => number) | undefined;
  /** The clock of {@link BackendIdentity.intactSinceMs}. */
  readonly monotonicMs: () => number;
}

export class MetadataReader {
  readonly #options: MetadataReaderOptions;
  readonly #newId: () => string;
  readonly #list: List;
  /** The id for the next new incarnation. */
  #id: string;
  #identity: BackendIdentity = { serverId: "", incarnation: "", stamp: undefined };
  /** Every read of a batch has the same text. */
  #lastParsed: { readonly text: string; readonly metadata: Metadata } | undefined;

  constructor(options: MetadataReaderOptions) {
    this.#options = options;
    this.#newId = options.newId ?? (() => randomBytes(16).toString("hex"));
    this.#id = this.#newId();
    this.#list = listOf(options.deployment);
  }

  /**
   * Returns the metadata record that the backend should have. `isStored` is false if it has yet to be
   * written. Throws `BACKEND_METADATA_MISMATCH` if the stored record can't be parsed.
   */
  read(seen: Read<unknown>): { readonly metadata: Metadata; readonly isStored: boolean } {
    const text = seen.metadata?.value;
    const found = text === undefined ? undefined : this.#parsed(text);
    const metadata = metadataOf(found, this.#expectedIn(seen), this.#freshAt(seen, this.#id));
    if (metadata !== found) this.#id = this.#newId();
    return { metadata, isStored: metadata === found };
  }

  /** See {@link metadataStamped}. */
  stamped(current: Metadata, write: Omit<StampWrite, "index">, seen: Read<unknown>): Metadata | undefined {
    const fresh = this.#freshAt(seen, this.#newId());
    return metadataStamped(current, write, { expected: this.#expectedIn(seen), fresh });
  }

  /** Judges the stored record, because the one that {@link read} returns may already be this server's own. */
  mayBeCopy(seen: Read<unknown>): boolean {
    const text = seen.metadata?.value;
    return text !== undefined && !isWrittenHere(this.#parsed(text), this.#expectedIn(seen));
  }

  hasSameDurability(metadata: Metadata): boolean {
    return durabilityOf(metadata) === durabilityFor(this.#options.deployment, this.#options.durable);
  }

  /** Throws `BACKEND_METADATA_MISMATCH`, so that the backend only votes for clients with its stamp. */
  rejectOtherStamp(metadata: Metadata, seen: Read<unknown>): void {
    const { name, location } = this.#options;
    const expected = this.#expectedIn(seen);
    if (hasOtherStamp(metadata, expected)) throw otherStamp(name, metadata, expected, location);
  }

  /**
   * Throws `BACKEND_METADATA_MISMATCH` if the stored record is another application's, or a newer version's.
   */
  checkFormat({ metadata }: Read<unknown>): void {
    if (metadata !== undefined) this.#parsed(metadata.value);
  }

  /** The server's wall clock, or this host's for a store that has none. */
  wallOf({ wall }: Read<unknown>): ClockReading {
    if (wall !== undefined) return wall;
    const hostMs = this.#options.wallMs?.() ?? realTime.wallMs();
    return { atLeastMs: hostMs, atMostMs: hostMs };
  }

  /**
   * Returns the same object until something changes, because the locker compares it by identity on every
   * reply.
   */
  identityOf(metadata: Metadata, seen: Read<unknown>): BackendIdentity {
    const { incarnation, stamp } = metadata;
    const serverId = seen.serverId === "" ? incarnation : seen.serverId;
    const before = this.#identity;
    if (before.serverId === serverId && before.incarnation === incarnation) return before;

    // Our clock is read after the server's, so a slow reply only makes the server seem younger.
    const ageMs = intactForMs(metadata, { nowMs: seen.now.atLeastMs, wallMs: this.wallOf(seen).atLeastMs });
    const age = ageMs !== Infinity && { intactSinceMs: this.#options.monotonicMs() - ageMs };
    this.#identity = { serverId, incarnation, stamp, ...age };
    return this.#identity;
  }

  /** Undefined if the backend votes. The record must not have another list's stamp. */
  whyNoVote(metadata: Metadata, seen: Read<unknown>): Blank | Quarantined | undefined {
    if (metadata.stamp === undefined)
      return { kind: "blank", intactMs: seen.intactMs, identity: this.identityOf(metadata, seen) };

    const remainingMs = quarantineLeftMs(metadata, seen.now.atLeastMs);
    if (remainingMs <= 0) return undefined;
    const { quarantineMs } = metadata;
    return { kind: "quarantined", remainingMs, quarantineMs, identity: this.identityOf(metadata, seen) };
  }

  statusOf(metadata: Metadata, seen: Read<unknown>): StatusReply {
    return (
      this.whyNoVote(metadata, seen) ?? { kind: "in-service", identity: this.identityOf(metadata, seen) }
    );
  }

  #parsed(text: string): Metadata {
    if (this.#lastParsed?.text === text) return this.#lastParsed.metadata;

    const metadata = parseMetadata(text);
    if (metadata === undefined || hasNewerFormat(text))
      throw foreignMetadata(this.#options.name, text, this.#options.location);
    this.#lastParsed = { text, metadata };
    return metadata;
  }

  #freshAt(seen: Read<unknown>, id: string): FreshMetadata {
    return { id, nowMs: seen.now.atMostMs, wallMs: this.wallOf(seen).atMostMs };
  }

  #expectedIn({
    origin,
    predecessor,
    losses,
    hasEvicted,
    intactMs,
    wall,
  }: Read<unknown>): MetadataExpectation {
    const { deployment, durable } = this.#options;
    return {
      list: this.#list,
      durability: durabilityFor(deployment, durable),
      origin,
      predecessor,
      losses,
      hasEvicted,
      intactMs,
      quarantineMs: deployment.quarantineMs,
      // The limit guards against a wall clock that was set back. A store without one times the quarantine
      // itself, and may make it longer than requested.
      maxQuarantineMs: wall === undefined ? Number.POSITIVE_INFINITY : undefined,
    };
  }
}

/** The durability that this client expects in a backend's metadata record. */
export function durabilityFor({ restartGuard }: Deployment, durable: boolean): Durability {
  if (restartGuard === "off") return "off";
  return durable ? "durable" : "volatile";
}
