/**
 * Remembers the job records that a session has just read or written, so that the next write needn't read them
 * again. A write is conditional on the remembered version, so a stale entry only costs a conflict.
 */
import type { ParsedJob } from "../rules/job-copy.js";
import type { Read } from "../../core/store/store.js";

export interface RecentJob<Version> {
  readonly seen: Read<Version>;
  readonly stored: ParsedJob;
  /** The upper bound of the store's wall clock at the read. */
  readonly wallMs: number;
  /** When the reply to the read arrived, on the monotonic clock. */
  readonly readAtMs: number;
}

/**
 * A write may be this late anyway, if the network is slow. So the store needs no stronger versions than
 * before.
 */
const MAX_AGE_MS = 1_000;

export class RecentJobs<Version> {
  readonly #byName = new Map<string, RecentJob<Version>>();
  readonly #monotonicMs: () => number;

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs;
  }

  remember(name: string, job: RecentJob<Version>): void {
    this.#byName.delete(name);
    this.#byName.set(name, job);
    for (const [oldest, each] of this.#byName) {
      if (this.#isRecent(each)) break;
      this.#byName.delete(oldest);
    }
  }

  forget(name: string): void {
    this.#byName.delete(name);
  }

  /**
   * Each entry serves one write. Its `wallMs` is advanced to the present, as if its reply had only just
   * arrived.
   */
  take(name: string): RecentJob<Version> | undefined {
    const job = this.#byName.get(name);
    this.#byName.delete(name);
    if (job === undefined || !this.#isRecent(job)) return undefined;

    const nowMs = this.#monotonicMs();
    return { ...job, readAtMs: nowMs, wallMs: job.wallMs + nowMs - job.readAtMs };
  }

  #isRecent({ readAtMs }: RecentJob<Version>): boolean {
    return this.#monotonicMs() - readAtMs <= MAX_AGE_MS;
  }
}
