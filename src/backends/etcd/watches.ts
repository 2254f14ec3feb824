/**
 * Watches keys for their deletion. All watches of a session share one gRPC stream, since a proxy may only
 * allow a hundred streams on the connection that renewals need too. The stream is only open while something
 * is watched.
 *
 * A watch starts at the current revision, so its user must read again once it is ready. etcd only serves
 * watches that start in the past every 100 ms, and a compaction would cancel them.
 */
import type { EtcdStream, EtcdWatchReply } from "./client.js";
import type { EtcdConnection } from "./connection.js";
import { realTime } from "../../core/runtime/real-time.js";

export interface Watch {
  readonly key: Buffer;
  /** Resolves when etcd has created the watch, or when it has ended. */
  readonly ready: Promise<void>;
  /** False once it has been canceled, or its stream has broken. A broken watch is never resumed. */
  readonly isActive: () => boolean;
  readonly cancel: () => void;
}

interface Entry {
  readonly onDelete: (revision: number) => void;
  readonly onReady: () => void;
  id: string | undefined;
}

/** A stream that takes longer to create a watch is closed. Its waiters poll, and try again. */
const CREATE_WITHIN_MS = 2_000;

export class Watches {
  readonly #connection;
  #stream: WatchStream | undefined;

  constructor(connection: EtcdConnection) {
    this.#connection = connection;
  }

  watch(key: Buffer, onDelete: Entry["onDelete"]): Watch {
    if (this.#stream?.isOpen !== true) this.#stream = new WatchStream(this.#connection.openWatchStream());
    return this.#stream.add(key, onDelete);
  }
}

class WatchStream {
  isOpen = true;
  /** Undefined if the stream couldn't be opened. */
  readonly #stream: Promise<EtcdStream<EtcdWatchReply> | void>;
  readonly #active = new Set<Entry>();
  /** etcd answers requests to create a watch in order. */
  readonly #pending: Entry[] = [];

  constructor(opening: Promise<EtcdStream<EtcdWatchReply>>) {
    // No error is reported. The waiters' polls make up for the watch, and meet any fault of the server
    // themselves.
    const close = (): void => this.#close();
    this.#stream = opening.then((stream) => {
      stream.on("data", (reply) => this.#onReply(reply));
      stream.on("error", close);
      stream.on("end", close);
      return stream;
    }, close);
  }

  add(key: Buffer, onDelete: Entry["onDelete"]): Watch {
    let onReady = (): void => undefined;
    const ready = new Promise<void>((resolve) => (onReady = resolve));
    const timer = realTime.setTimeout(() => this.#close(), CREATE_WITHIN_MS).unref();
    void ready.then(() => realTime.clearTimeout(timer));

    const entry: Entry = { onDelete, onReady, id: undefined };
    this.#active.add(entry);
    this.#pending.push(entry);
    this.#send({ create_request: { key, filters: ["Noput"] } });
    return { key, ready, isActive: () => this.#active.has(entry), cancel: () => this.#remove(entry) };
  }

  #remove(entry: Entry): void {
    if (!this.#active.delete(entry)) return;
    entry.onReady();
    if (this.#active.size === 0) this.#close();
    else if (entry.id !== undefined) this.#send({ cancel_request: { watch_id: entry.id } });
  }

  #onReply({ watch_id: id, created, canceled, events }: EtcdWatchReply): void {
    const entry = created ? this.#pending.shift() : [...this.#active].find((each) => each.id === id);
    if (entry === undefined) return;
    // etcd has refused or dropped the watch, for example because the stream's login has expired.
    if (canceled) return this.#close();

    if (created) {
      entry.id = id;
      entry.onReady();
      if (!this.#active.has(entry)) this.#send({ cancel_request: { watch_id: id } });
    }
    for (const { kv } of events) if (this.#active.has(entry)) entry.onDelete(Number(kv.mod_revision));
  }

  #send(request: object): void {
    void this.#stream.then((stream) => this.isOpen && stream?.write(request));
  }

  #close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    for (const { onReady } of this.#active) onReady();
    this.#active.clear();
    void this.#stream.then((stream) => stream?.cancel());
  }
}
