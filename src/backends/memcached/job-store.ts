/** Job records in memcached: one item each. */
import { createHash } from "node:crypto";
import type { ListPage } from "../../core/store/backend.js";
import type { JobStore, Read } from "../../core/store/store.js";
import { BackendError } from "../../core/errors/errors.js";
import type { MemcachedResponse } from "./client.js";
import type { Connection } from "./connection.js";
import {
  connectionOf,
  expirationAt,
  MAX_KEY_BYTES,
  PRINTABLE,
  replacing,
  type Cas,
  type MemcachedRead,
  type Outcome,
} from "./items.js";
import type { MemcachedRequest } from "./protocol.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly name: string;
  readonly prefix: string;
  isClosed(): boolean;
  run<T>(ask: (on: Connection) => Promise<T>, pinned?: Connection): Promise<T>;
  getAll(on: Connection, keys: readonly string[]): Promise<(MemcachedResponse | undefined)[]>;
  readState(on: Connection): Promise<MemcachedRead>;
  write(on: Connection, request: MemcachedRequest): Promise<Cas | undefined>;
}

export class MemcachedJobStore implements JobStore<Cas> {
  readonly #parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async readJob(name: string): Promise<Read<Cas>> {
    return (await this.readJobs([name]))[0] as Read<Cas>;
  }

  readJobs(names: readonly string[]): Promise<Read<Cas>[]> {
    return this.#parts.run(async (on) => {
      // In this order, so that a missing job record is explained by the metadata record and the eviction counters.
      const [items, state] = await Promise.all([
        this.#parts.getAll(
          on,
          names.map((name) => jobItemKeyOf(this.#parts.prefix, name)),
        ),
        this.#parts.readState(on),
      ]);
      return items.map((item) => ({
        ...state,
        job: item && { value: String(item.val), version: item.header.cas },
      }));
    });
  }

  async swapJob(name: string, text: string, seen: Read<Cas>, retainUntil?: number): Promise<Outcome> {
    const connection = connectionOf(seen);
    if (this.#parts.isClosed() || connection === undefined || connection.isOver) return "conflict";
    const expiration = retainUntil === undefined ? 0 : expirationAt(retainUntil, seen);
    const request = replacing(jobItemKeyOf(this.#parts.prefix, name), text, seen.job?.version, expiration);
    const version = await this.#parts.run((on) => this.#parts.write(on, request), connection);
    return version === undefined ? "conflict" : { version };
  }

  async listJobs(): Promise<ListPage> {
    const detail = "memcached can't list jobs (quorum-lock jobs NAME shows one)";
    throw new BackendError("BACKEND_UNSUPPORTED", { backend: this.#parts.name, detail });
  }
}

export function jobItemKeyOf(prefix: string, name: string): string {
  const plain = `${prefix}:job:${name}`;
  if (PRINTABLE.test(name) && plain.length <= MAX_KEY_BYTES) return plain;
  return `${prefix}:job-hash:${createHash("sha256").update(name).digest("base64url")}`;
}
