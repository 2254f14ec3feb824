/** The part of a session that is about the metadata record: what it knows of it, and the operations that change it. */
import type {
  BackendIdentity,
  BackendSession,
  Deployment,
  PeekReply,
  MembershipUpdateReply,
  Quarantined,
  StatusReply,
} from "./backend.js";
import { BackendError } from "../errors/errors.js";
import {
  metadataBootstrapped,
  metadataAfterInstall,
  metadataAfterUpdate,
  formatMetadata,
  type Metadata,
  type MembershipUpdate,
} from "../protocol/metadata.js";
import type { Store, Intent, Read } from "./store.js";
import { MetadataReader, type MetadataReaderOptions } from "./metadata-reader.js";

/** The metadata record of the last read. */
export interface KnownMetadata {
  readonly text: string;
  readonly identity: BackendIdentity;
  /** False in a quarantine. */
  readonly votes: boolean;
}

interface Found<Version> {
  readonly metadata: Metadata;
  readonly seen: Read<Version>;
}

/** Each conflict means that another client made progress. */
const MAX_TRIES = 32;

export const MAY_CREATE: Intent = { mayLockForMs: undefined };
export const READ_ONLY: Intent = { mayLockForMs: undefined, readOnly: true };

/** Repeats `attempt` while it returns undefined because of a conflict. */
export async function untilDone<T>(
  backend: string,
  attempt: (tries: number) => Promise<T | undefined>,
): Promise<T> {
  for (let tries = 1; tries <= MAX_TRIES; tries++) {
    const done = await attempt(tries);
    if (done !== undefined) return done;
  }
  const what = `others wrote the same key or metadata record ${MAX_TRIES} times in between; nothing was changed`;
  throw new BackendError("BACKEND_BUSY", { backend, what });
}

export class SessionMetadata<Version> {
  /** A fast path acts only under this record. Another client may have replaced it. */
  known: KnownMetadata | undefined;
  readonly reader: MetadataReader;
  readonly #store: Pick<Store<Version>, "read" | "swapMetadata">;
  protected readonly name: string;
  protected readonly deployment: Deployment;
  #learning: Promise<StatusReply> | undefined;

  constructor(store: Pick<Store<Version>, "read" | "swapMetadata">, options: MetadataReaderOptions) {
    this.#store = store;
    this.name = options.name;
    this.deployment = options.deployment;
    this.reader = new MetadataReader(options);
  }

  /** Writes a missing record. Undefined if another read is needed then, as always before a write under the record. */
  async in(
    seen: Read<Version>,
    { willWrite = true }: { readonly willWrite?: boolean } = {},
  ): Promise<Metadata | undefined> {
    const { metadata, isThere } = this.reader.read(seen);
    const text = isThere ? (seen.metadata?.value ?? "") : formatMetadata(metadata);
    if (!isThere) {
      const written = await this.#store.swapMetadata(text, seen.metadata?.version);
      // Some stores name their server only beside a record.
      if (willWrite || written === "conflict" || seen.serverId === "") return undefined;
    }
    this.#remember({ metadata, seen }, text);
    return metadata;
  }

  #remember({ metadata, seen }: Found<Version>, text: string): void {
    const identity = this.reader.identityOf(metadata, seen);
    const votes = this.reader.quarantine(metadata, seen) === undefined;
    const { known } = this;
    if (known?.text === text && known.identity === identity && known.votes === votes) return;
    this.known = { text, identity, votes };
  }

  status(): Promise<StatusReply> {
    return untilDone(this.name, async () => {
      const seen = await this.#store.read(undefined, MAY_CREATE);
      const metadata = await this.in(seen, { willWrite: false });
      return metadata && this.reader.statusOf(metadata, seen);
    });
  }

  /** As {@link SessionMetadata.status}, one read for all who ask at the same time. */
  learn(): Promise<StatusReply> {
    this.#learning ??= this.status().finally(() => (this.#learning = undefined));
    return this.#learning;
  }

  async peek(): Promise<PeekReply> {
    const seen = await this.#store.read(undefined, READ_ONLY);
    return seen.metadata === undefined
      ? { kind: "unused" }
      : this.reader.statusOf(this.reader.read(seen).metadata, seen);
  }

  endQuarantine(
    incarnation: string,
    { membership, inMs = 0 }: NonNullable<Parameters<BackendSession["endQuarantine"]>[1]> = {},
  ): Promise<StatusReply> {
    return this.#change(({ metadata, seen: { now } }) =>
      metadataBootstrapped(metadata, incarnation, { membership, atMs: inMs && now.atMostMs + inMs }),
    );
  }

  installMembership(incarnation: string, membership: string): Promise<StatusReply> {
    const { quarantineMs } = this.deployment;
    return this.#change(({ metadata, seen: { now } }) =>
      metadataAfterInstall(metadata, incarnation, {
        incoming: membership,
        untilMs: now.atMostMs + quarantineMs,
      }),
    );
  }

  updateMembership(order: MembershipUpdate): Promise<MembershipUpdateReply> {
    return this.#step(({ metadata }) => {
      const { result, next } = metadataAfterUpdate(metadata, order);
      const { membership, pending, ballot } = next ?? metadata;
      return { next, reply: () => ({ result, membership, pending, ballot }) };
    });
  }

  quarantine(): Promise<Quarantined> {
    const { quarantineMs: remainingMs, restartGuard } = this.deployment;
    return untilDone<Quarantined>(this.name, async () => {
      if (restartGuard === "off") {
        const what =
          'it cannot be quarantined under restartGuard: "off"; use the restartGuard of your other clients';
        throw new BackendError("BACKEND_UNSUPPORTED", { backend: this.name, what });
      }
      const seen = await this.#store.read(undefined, MAY_CREATE);
      const metadata = this.reader.quarantined(seen);
      const written = await this.#store.swapMetadata(formatMetadata(metadata), seen.metadata?.version);
      if (written === "conflict") return undefined;
      return { kind: "quarantined", remainingMs, identity: this.reader.identityOf(metadata, seen) };
    });
  }

  /** Writes the metadata record that `change` returns, if it returns one. Resolves to the state after that. */
  #change(change: (found: Found<Version>) => Metadata | undefined): Promise<StatusReply> {
    return this.#step((found) => {
      const next = change(found);
      return { next, reply: () => this.reader.statusOf(next ?? found.metadata, found.seen) };
    });
  }

  #step<Reply>(
    decide: (found: Found<Version>) => { readonly next: Metadata | undefined; readonly reply: () => Reply },
  ): Promise<Reply> {
    return untilDone(this.name, async () => {
      const seen = await this.#store.read(undefined, MAY_CREATE);
      const metadata = await this.in(seen);
      if (metadata === undefined) return undefined;
      const { next, reply } = decide({ metadata, seen });
      if (next !== undefined) {
        const text = formatMetadata(this.reader.dated(metadata, next, seen));
        if ((await this.#store.swapMetadata(text, seen.metadata?.version)) === "conflict") return undefined;
        this.#remember({ metadata: next, seen }, text);
      }
      return reply();
    });
  }
}
