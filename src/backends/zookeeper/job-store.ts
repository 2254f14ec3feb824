/** Job records in ZooKeeper: one znode each, with a seal as described in `store.ts`. */
import type { ListPage } from "../../core/store/backend.js";
import type { Intent, JobStore, Read, Swapped } from "../../core/store/store.js";
import type { ClockReading } from "../../core/protocol/time.js";
import {
  jobFileName,
  jobFileOf,
  jobNamesOf,
  JobRotation,
  mayPurgeJob,
  parseJobFile,
} from "../shared/job-files.js";
import { sealOf } from "../shared/hashed-key.js";
import type { Calls } from "./calls.js";
import type { Ensemble } from "./ensemble.js";
import { znodesNamed, type FoundZnode, type Replacement, type Version } from "./znodes.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly ensemble: Ensemble;
  readonly jobsPath: string;
  readOn<T>(
    on: Calls,
    intent: Pick<Intent, "readOnly">,
    reads: () => Promise<T>,
  ): Promise<readonly [Read<Version>, T]>;
  swapZnode(path: string, text: string, replacement: Replacement): Promise<Swapped>;
}

export class ZooKeeperJobStore implements JobStore<Version> {
  readonly #parts;
  readonly #jobRotation = new JobRotation();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  readJob(name: string, intent: Intent): Promise<Read<Version>> {
    return this.#parts.ensemble.run(async (on): Promise<Read<Version>> => {
      const [state, job] = await this.#parts.readOn(on, intent, () => on.get(this.#jobPath(name)));
      if (job === undefined) return state;
      const { text, retainUntil = "" } = parseJobFile(job.text);
      return { ...state, job: { value: text, version: `${job.version} ${retainUntil}` } };
    });
  }

  swapJob(
    name: string,
    text: string,
    { job, metadata }: Read<Version>,
    retainUntil?: number,
  ): Promise<Swapped> {
    const path = this.#jobPath(name);
    const file = jobFileOf(text, retainUntil);
    const [version = "", retainedUntil] = job?.version.split(" ") ?? [];
    const before = job && {
      version,
      value: jobFileOf(job.value, retainedUntil ? Number(retainedUntil) : undefined),
    };
    const seals = { old: before && `${path}/${sealOf(before.value)}`, new: `${path}/${sealOf(file)}` };
    if (before === undefined) this.#jobRotation.countNewJobs(1);
    return this.#parts.swapZnode(path, file, { before, metadata, seals });
  }

  listJobs(): Promise<ListPage> {
    return this.#parts.ensemble.run(async (on): Promise<ListPage> => {
      const [, fileNames] = await this.#parts.readOn(on, { readOnly: true }, () =>
        on.children(this.#parts.jobsPath),
      );
      return { keys: jobNamesOf(fileNames), next: undefined };
    });
  }

  /** Examines the next few records, for a purge. */
  async findExpired(on: Calls, now: ClockReading): Promise<readonly FoundZnode[]> {
    const jobFiles = await this.#jobRotation.next(() => on.children(this.#parts.jobsPath));
    const jobs = await znodesNamed(on, this.#parts.jobsPath, jobFiles);
    return jobs.filter((znode) => mayPurgeJob(znode, now));
  }

  #jobPath(name: string): string {
    return `${this.#parts.jobsPath}/${jobFileName(name)}`;
  }
}
