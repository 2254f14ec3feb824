/** Job records in etcd: one key each, which a lease expires. */
import type { ListPage, ListRequest, PageRequest } from "../../core/store/backend.js";
import type { JobStore, Read, Written } from "../../core/store/store.js";
import { isLeaseGone } from "./faults.js";
import { JobLeases } from "./job-leases.js";
import { NOW, type Leases } from "./leases.js";
import type { MetadataKeys } from "./metadata-keys.js";
import { ABSENT, NOTHING_SEEN, put, textOf, unchanged, type Revisions } from "./operations.js";
import type { Transactions } from "./transactions.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly prefix: string;
  readonly leases: Leases;
  readonly transactions: Transactions;
  readonly metadataKeys: MetadataKeys;
  listFolder(folder: string, request: ListRequest): Promise<ListPage>;
}

export class EtcdJobStore implements JobStore<Revisions> {
  readonly #parts;
  readonly #jobLeases;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#jobLeases = new JobLeases(parts.leases);
  }

  async readJob(name: string): Promise<Read<Revisions>> {
    const answer = await this.#parts.transactions.read([
      ...this.#parts.metadataKeys.keys,
      Buffer.from(this.#jobKey(name)),
    ]);
    const state = await this.#parts.metadataKeys.in(answer);
    const job = answer.found[this.#parts.metadataKeys.keys.length];
    if (job === undefined) return state;
    return {
      ...state,
      job: {
        value: textOf(job.value),
        version: { ...NOTHING_SEEN, first: job.mod_revision, lease: job.lease },
      },
    };
  }

  async swapJob(
    name: string,
    text: string,
    { job, metadata }: Read<Revisions>,
    retainUntil?: number,
  ): Promise<"conflict" | Written<Revisions>> {
    const key = this.#jobKey(name);
    // Revisions start over after a wipe, so the metadata record must be unchanged too.
    const compare = [
      unchanged(Buffer.from(key), job?.version.first ?? ABSENT),
      ...this.#parts.metadataKeys.same(metadata?.version),
    ];
    try {
      const lease =
        retainUntil === undefined
          ? undefined
          : await this.#jobLeases.lasting(retainUntil - NOW.atMostMs, job?.version.lease);
      const done = await this.#parts.transactions.write({
        key,
        compare,
        success: [put(Buffer.from(key), text, lease)],
      });
      return done === "conflict"
        ? done
        : { version: { ...NOTHING_SEEN, first: done.revision, lease: lease ?? ABSENT } };
    } catch (error) {
      if (!isLeaseGone(error)) throw error;
      this.#jobLeases.discard();
      return "conflict";
    }
  }

  listJobs(request: PageRequest): Promise<ListPage> {
    return this.#parts.listFolder(this.#jobKey(""), { ...request, prefix: "" });
  }

  #jobKey(name: string): string {
    return `${this.#parts.prefix}/j/${name}`;
  }
}
