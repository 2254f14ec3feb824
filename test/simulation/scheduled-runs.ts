/** Judges the runs of scheduled jobs, in virtual time and on real servers. */

/** A warning, a data loss, or the start or end of an attempt. */
export interface Entry {
  readonly atMs: number;
  readonly warning?: string;
  readonly isDataLoss?: boolean;
  readonly job?: string;
  readonly scheduledMs?: number;
  readonly token?: string;
  readonly does?: "start" | "end";
  readonly hasFailed?: boolean;
  readonly hasLostLock?: boolean;
}

export interface JudgedJob {
  readonly name: string;
  readonly everyMs: number;
  readonly retries?: number;
}

export interface Attempt {
  readonly scheduledMs: number;
  readonly token: string;
  readonly startMs: number;
  readonly end: Entry | undefined;
}

export interface JudgedRuns {
  /** The number of scheduled times from the first run to the last. */
  readonly scheduled: number;
  readonly started: number;
  /** What started too often or overlapped, and what was skipped silently. */
  readonly wrong: readonly string[];
}

export function attemptsOf(entries: readonly Entry[], name: string): readonly Attempt[] {
  const own = entries.filter(({ job }) => job === name);
  const ends = new Map(own.filter(({ does }) => does === "end").map((each) => [each.token, each]));
  return own.flatMap(({ does, scheduledMs = 0, token = "", atMs }) =>
    does === "start" ? [{ scheduledMs, token, startMs: atMs, end: ends.get(token) }] : [],
  );
}

export function judgeRuns(entries: readonly Entry[], job: JudgedJob): JudgedRuns {
  const { name, everyMs, retries = 0 } = job;
  const attempts = attemptsOf(entries, name);
  const reported = reportedTimes(entries, job);
  const times = attempts.map(({ scheduledMs }) => scheduledMs);
  const [firstMs, lastMs] = [Math.min(...times), Math.max(...times)];
  const textOf = (ms: number): string => `${name} of ${new Date(ms).toISOString()}`;
  const hasLostData = (fromMs: number, toMs: number): boolean =>
    entries.some(({ isDataLoss, atMs }) => isDataLoss === true && fromMs <= atMs && atMs <= toMs);

  const wrong: string[] = [];
  let scheduled = 0;
  for (let ms = firstMs; ms <= lastMs; ms += everyMs, scheduled++) {
    const own = attempts.filter(({ scheduledMs }) => scheduledMs === ms);
    // A job with retries accepts that a data loss repeats it.
    const mayRepeat = retries > 0 && hasLostData(ms - 5_000, ms + everyMs);
    if (own.length > retries + 1 && !mayRepeat) wrong.push(`${textOf(ms)} started ${own.length} times`);

    if (own.length === 0 && !reported.has(ms)) {
      wrong.push(`${textOf(ms)} was skipped silently`);
    }
  }

  for (const { scheduledMs, token, startMs, end } of attempts) {
    if (end === undefined || end.hasLostLock === true) continue;
    const other = attempts.find(
      (each) => each.token !== token && each.startMs > startMs && each.startMs < end.atMs,
    );
    if (other !== undefined)
      wrong.push(`${textOf(other.scheduledMs)} overlapped with ${textOf(scheduledMs)}`);
  }
  return { scheduled, started: new Set(times).size, wrong };
}

/** The scheduled times that some warning names as skipped, missed, failed or interrupted. */
export function reportedTimes(entries: readonly Entry[], { name, everyMs }: JudgedJob): ReadonlySet<number> {
  const times = new Set<number>();
  for (const { warning } of entries) {
    if (warning?.startsWith(`job "${name}" `) !== true) continue;

    const [, named] =
      /(?:skipped its|no result for its|lock during its|failed in its|not catch up on the) run scheduled for (\S+Z)/.exec(
        warning,
      ) ?? [];
    if (named !== undefined) times.add(Date.parse(named));

    const [, count = "0", before = ""] = /missed (\d+) scheduled times? before (\S+Z)/.exec(warning) ?? [];
    for (let i = 1; i <= Number(count); i++) times.add(Date.parse(before) - i * everyMs);
  }
  return times;
}
