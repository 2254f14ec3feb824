/** Job records in Consul: one entry each, which a purge deletes after its retention. */
import type { ListPage } from "../../core/store/backend.js";
import type { JobStore, JobSwap, Read, Swapped, Written } from "../../core/store/store.js";
import type { ClockReading } from "../../core/protocol/time.js";
import {
  jobFileName,
  jobFileOf,
  jobNamesOf,
  JobRotation,
  mayPurgeJob,
  parseJobFile,
} from "../shared/job-files.js";
import type { HttpAgent, KvStep, TransactionReply } from "./agent.js";
import {
  MAX_STEPS,
  onlyOutcome,
  type Entries,
  type EntryWrite,
  type Outcome,
  type Version,
} from "./entries.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly agent: HttpAgent;
  readonly jobsKey: string;
  readEntries(keys: readonly string[]): Promise<Entries>;
  swapEntries(writes: readonly EntryWrite[], seal: Version | undefined): Promise<Outcome[]>;
  delete(expired: TransactionReply["entries"]): Promise<void>;
}

export class ConsulJobStore implements JobStore<Version> {
  readonly #parts;
  readonly #jobRotation = new JobRotation();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async readJob(name: string): Promise<Read<Version>> {
    return (await this.readJobs([name]))[0] as Read<Version>;
  }

  async readJobs(names: readonly string[]): Promise<Read<Version>[]> {
    const { state, entries } = await this.#parts.readEntries(names.map((name) => this.#jobKey(name)));
    return entries.map((file) => ({
      ...state,
      job: file && { ...file, value: parseJobFile(file.value).text },
    }));
  }

  async swapJob(
    name: string,
    text: string,
    seen: Read<Version>,
    retainUntil?: number,
  ): Promise<Swapped | Written<Version>> {
    return onlyOutcome(await this.swapJobs([{ name, text, seen, retainUntil }]));
  }

  swapJobs(swaps: readonly JobSwap<Version>[]): Promise<Outcome[]> {
    this.#jobRotation.countNewJobs(swaps.filter(({ seen }) => seen.job === undefined).length);
    const writes = swaps.map(({ name, text, seen, retainUntil }) => ({
      key: this.#jobKey(name),
      text: jobFileOf(text, retainUntil),
      seen: seen.job?.version,
    }));
    return this.#parts.swapEntries(writes, swaps[0]?.seen.metadata?.version);
  }

  async listJobs(): Promise<ListPage> {
    const { body } = await this.#parts.agent.read(`/v1/kv/${this.#parts.jobsKey}?keys&consistent`);
    const keys = Array.isArray(body) ? body.map(String) : [];
    return { keys: jobNamesOf(keys.map((key) => key.slice(this.#parts.jobsKey.length))), next: undefined };
  }

  async purge(now: ClockReading): Promise<void> {
    const names = await this.#jobRotation.next(async () => (await this.listJobs()).keys);
    for (let at = 0; at < names.length; at += MAX_STEPS) {
      const steps = names
        .slice(at, at + MAX_STEPS)
        .map((name): KvStep => ({ Verb: "get-tree", Key: this.#jobKey(name) }));
      const { entries } = await this.#parts.agent.transaction(steps);
      await this.#parts.delete(entries.filter((entry) => mayPurgeJob(entry, now)));
    }
  }

  #jobKey(name: string): string {
    return this.#parts.jobsKey + jobFileName(name);
  }
}
