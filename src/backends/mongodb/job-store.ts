/** Job records in MongoDB: one document each, in the collection of the locks. */
import type { ListPage, PageRequest } from "../../core/store/backend.js";
import type { JobStore, JobSwap, Read, Swapped, Written } from "../../core/store/store.js";
import type { CountedOutcome } from "../../core/store/counted-batch.js";
import { fieldOf } from "../shared/field-of.js";
import type { Found } from "./client.js";
import { newVersion, type Documents, type ReadConcern, type Version } from "./documents.js";
import type { Creation, Update, UpdateCommand } from "./update-all.js";

/**
 * The ids of job records are objects: `{ job: NAME }`. They sort before this one, and so before the metadata
 * record.
 */
const AFTER_JOB_IDS = { k: "" } as const;

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readDocuments(ids: readonly object[], level: ReadConcern): Promise<Documents>;
  aggregate(stages: readonly object[]): Promise<readonly Found[]>;
  insert(document: object): Promise<Swapped>;
  replace(filter: object, fields: object): Promise<Swapped>;
  updateAll(command: UpdateCommand): Promise<readonly CountedOutcome<Version>[]>;
}

export class MongoJobStore implements JobStore<Version> {
  readonly #parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async readJob(name: string): Promise<Read<Version>> {
    return (await this.readJobs([name]))[0] as Read<Version>;
  }

  async readJobs(names: readonly string[]): Promise<Read<Version>[]> {
    const { state, documents } = await this.#parts.readDocuments(
      names.map((job) => ({ job })),
      "majority",
    );
    const byName = new Map(documents.map((document) => [fieldOf(document._id, "job"), document]));
    return names.map((name) => {
      const document = byName.get(name);
      if (document === undefined) return state;
      const version = typeof document.v === "string" ? document.v : "";
      return { ...state, job: { value: String(document.text), version } };
    });
  }

  swapJobs(swaps: readonly JobSwap<Version>[]): Promise<readonly CountedOutcome<Version>[]> {
    const creations: Creation[] = [];
    const updates = swaps.map((swap) => {
      const {
        name,
        seen: { job },
      } = swap;
      if (job !== undefined) return jobUpdate(swap, job.version);
      const fields = jobFieldsOf(swap);
      creations.push({ id: { job: name }, fields });
      // The update only serves to count the documents that we have created.
      return jobUpdate(swap, fields.v);
    });
    return this.#parts.updateAll({ creations, check: undefined, updates });
  }

  async swapJob(
    name: string,
    text: string,
    { job }: Read<Version>,
    retainUntil?: number,
  ): Promise<"conflict" | Written<Version>> {
    const { filter, fields, version } = jobUpdate({ name, text, retainUntil }, job?.version ?? "");
    const swapped = await (job === undefined
      ? this.#parts.insert({ _id: filter._id, ...fields })
      : this.#parts.replace(filter, fields));
    return swapped === "written" ? { version } : swapped;
  }

  async listJobs({ cursor = "", pageSize }: PageRequest): Promise<ListPage> {
    const found = await this.#parts.aggregate([
      { $match: { _id: { $gt: { job: cursor }, $lt: AFTER_JOB_IDS } } },
      { $sort: { _id: 1 } },
      { $limit: pageSize },
      { $project: { _id: 1 } },
    ]);
    const names = found.map(({ _id }) => String(fieldOf(_id, "job")));
    return { keys: names, next: names.length === pageSize ? names.at(-1) : undefined };
  }
}

type JobWrite = Omit<JobSwap<Version>, "seen">;

/** The TTL index ignores a document whose field isn't a date. */
function jobFieldsOf({ text, retainUntil }: JobWrite): {
  readonly v: Version;
  readonly text: string;
  readonly retainUntil: Date | null;
} {
  return {
    v: newVersion(),
    text,
    retainUntil: retainUntil === undefined ? null : new Date(Math.ceil(retainUntil)),
  };
}

function jobUpdate(write: JobWrite, seen: Version): Update {
  const fields = jobFieldsOf(write);
  // A document that was edited manually may have no version.
  return { filter: { _id: { job: write.name }, v: seen === "" ? null : seen }, fields, version: fields.v };
}
