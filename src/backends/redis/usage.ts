/** Says how much of a server's memory is ours. Released locks leave counters, so the answer often surprises people. */

/** An estimate from a sample of the keys. On a Cluster, it describes one primary. */
export interface Usage {
  readonly counters: number;
  readonly jobs: number;
  readonly bytes: number;
}

/** What Redis needs for a key with an expiry, besides its name and value. `other-servers.test.ts` compares it with a real server. */
const BYTES_PER_KEY = 115;

/** `reply` is that of `lua/usage.lua`. */
export function usageIn(reply: readonly (string | undefined)[]): Usage {
  const [keys = 0, sampled = 0, counters = 0, counterBytes = 0, jobs = 0, jobBytes = 0] = reply.map(Number);
  const scale = sampled === 0 ? 0 : keys / sampled;
  const bytes = counterBytes + jobBytes + (counters + jobs) * BYTES_PER_KEY;
  return { counters: Math.round(scale * counters), jobs: Math.round(scale * jobs), bytes: scale * bytes };
}

export function usageText(usage: Usage | undefined): string {
  if (usage === undefined) return "the memory that locks use is unknown, because SCAN or DBSIZE is forbidden";
  const { counters, jobs, bytes } = usage;
  const andJobs = jobs === 0 ? "" : ` and ${jobs} job records`;
  return `quorum-lock uses about ${megabytes(bytes)} for ${counters} counters of recently used keys${andJobs}`;
}

export function megabytes(bytes: number): string {
  return `${(bytes / 1024 ** 2).toFixed(1)} MB`;
}
