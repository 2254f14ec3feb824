/** Job records in Redis: one key each, and a sorted set that lists them. */
import { createHash } from "node:crypto";
import type { ListPage, PageRequest } from "../../core/store/backend.js";
import type { JobStore, Read, Written } from "../../core/store/store.js";
import { jobKey, jobsKey } from "./keys.js";
import { swappedIn, type Texts, type Version } from "./replies.js";
import { texts, type ScriptRunner } from "./script-runner.js";

/** What job records share with the locks in `store.ts`. */
interface Parts {
  readonly runner: ScriptRunner;
  readonly start: string;
  /** Reads a job's record and the server's state in one script. */
  read(name: string): Promise<{ state: Read<Version>; record: Texts }>;
}

export class RedisJobStore implements JobStore<Version> {
  readonly #parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async readJob(name: string): Promise<Read<Version>> {
    const { state, record } = await this.#parts.read(name);
    const [text, digest = ""] = record;
    if (text === undefined) return state;
    return { ...state, job: { value: text, version: { value: digest, counter: "" } } };
  }

  async swapJob(
    name: string,
    text: string,
    seen: Read<Version>,
    retainUntil?: number,
  ): Promise<"conflict" | Written<Version>> {
    const args = [
      name,
      seen.job?.version.value ?? "",
      text,
      retainUntil === undefined ? "inf" : String(Math.ceil(retainUntil)),
    ];
    const reply = await this.#parts.runner.runWhenReady(
      "swapJob",
      [jobKey(this.#parts.start, name), jobsKey(this.#parts.start)],
      args,
    );
    if (swappedIn(reply) === "conflict") return "conflict";
    return { version: { value: createHash("sha1").update(text).digest("hex"), counter: "" } };
  }

  async listJobs({ cursor = "0", pageSize }: PageRequest): Promise<ListPage> {
    const args = [cursor, String(pageSize)];
    const [next, ...names] = texts(
      await this.#parts.runner.runWhenReady("listJobs", [jobsKey(this.#parts.start)], args),
    );
    return { keys: names.map(String), next: next === "0" ? undefined : next };
  }
}
