/** The scheduled times of a cron expression. The package croner does the calendar arithmetic. */
import type * as Croner from "croner";
import { InvalidOptionError, messageOf, MissingPackageError } from "../../core/errors/errors.js";
import { MAX_CRON_LENGTH } from "../rules/job-limits.js";

type CronClass = typeof Croner.Cron;

export interface CronText {
  readonly cron: string;
  readonly timeZone: string;
}

/** The two scheduled times around a moment, in milliseconds since 1970. */
interface Interval {
  /** At or before the moment; -Infinity if there is none. */
  readonly lastMs: number;
  /** After the moment; Infinity if there is none. */
  readonly nextMs: number;
}

const TIMES_TO_COMPARE = 10;
/**
 * Twelve steps of 31 days and 2 hours visit every weekday, every month or nearly so, and every part of the
 * day.
 */
const SAMPLE_STEP_MS = (31 * 24 + 2) * 3_600_000;
const SAMPLES = 12;
/**
 * A parsed expression takes about 80 kB, because croner has a flag for each of 10,000 years. So few are kept.
 */
const MAX_PARSED = 16;

/** Even a repeated `import()` takes real time, which a `runOnce` in virtual time doesn't have. */
let loadedCron: CronClass | undefined;
const parsed = new Map<string, Croner.Cron>();
const validTimeZones = new Set<string>();

/** Rejects with `INVALID_OPTION` or `MISSING_PACKAGE`. */
export async function parseCron({ cron, timeZone }: CronText): Promise<CronSchedule> {
  if (typeof cron !== "string") throw new InvalidOptionError("cron", 'a string such as "0 3 * * *"', cron);
  checkTimeZone(timeZone);
  return new CronSchedule((loadedCron ??= await loadCroner()), { cron, timeZone });
}

export class CronSchedule implements CronText {
  readonly cron: string;
  readonly timeZone: string;
  readonly #Cron: CronClass;
  #interval: Interval | undefined;

  /** Throws `INVALID_OPTION`. */
  constructor(Cron: CronClass, { cron, timeZone }: CronText) {
    this.#Cron = Cron;
    this.cron = cron.trim().replace(/\s+/g, " ");
    this.timeZone = timeZone;

    const problem = this.#problem();
    if (problem !== undefined) {
      throw new InvalidOptionError("cron", `a cron expression such as "0 3 * * *" (${problem})`, cron);
    }
  }

  /** Caches its result, because a schedule asks about the same interval until the next run. */
  around(ms: number): Interval {
    const cached = this.#interval;
    if (cached !== undefined && cached.lastMs <= ms && ms < cached.nextMs) return cached;

    const [last] = this.#parsed().previousRuns(1, new Date(ms + 1));
    this.#interval = { lastMs: last?.getTime() ?? -Infinity, nextMs: this.next(ms) };
    return this.#interval;
  }

  /** The scheduled time that a trigger at `nowMs` stands for; -Infinity if there is none. */
  triggeredAt(nowMs: number, clockSkewMs: number): number {
    const { lastMs, nextMs } = this.around(nowMs);
    // The scheduler may run on another host, whose clock is slightly ahead.
    const isEarly = nextMs - nowMs <= clockSkewMs && nowMs - lastMs > 2 * clockSkewMs;
    return isEarly ? nextMs : lastMs;
  }

  /** The first scheduled time after `ms`; Infinity if there is none. */
  next(ms: number): number {
    const cached = this.#interval;
    if (cached !== undefined && cached.lastMs <= ms && ms < cached.nextMs) return cached.nextMs;
    if (ms === Infinity) return Infinity;
    return this.#parsed().nextRun(new Date(ms))?.getTime() ?? Infinity;
  }

  /** The number of scheduled times strictly between two moments, up to `maxCount`. */
  countBetween(afterMs: number, beforeMs: number, maxCount: number): number {
    let count = 0;
    for (let ms = this.next(afterMs); ms < beforeMs && count < maxCount; ms = this.next(ms)) count++;
    return count;
  }

  /**
   * True if `other` appears to yield the same times, however it is spelled. This compares the next few times,
   * and samples over a year, since two schedules may differ only on weekends or during daylight saving time.
   * A difference that it misses only delays the update of the stored schedule; each host runs the job by its
   * own expression.
   */
  isEquivalent(other: CronText, nowMs: number): boolean {
    if (other.cron === this.cron && other.timeZone === this.timeZone) return true;
    const theirs = this.#tryParse(other);
    if (theirs === undefined) return false;

    const points = Array.from({ length: SAMPLES }, (_, i) => nowMs + (i + 1) * SAMPLE_STEP_MS);
    for (let i = 0, ms = nowMs; i < TIMES_TO_COMPARE && Number.isFinite(ms); i++, ms = this.next(ms))
      points.push(ms);
    return points.every((ms) => theirs.next(ms) === this.next(ms));
  }

  #tryParse(text: CronText): CronSchedule | undefined {
    try {
      return new CronSchedule(this.#Cron, text);
    } catch {
      // Another version accepted it, so it is not the same schedule.
      return undefined;
    }
  }

  #problem(): string | undefined {
    if (this.cron.length > MAX_CRON_LENGTH || !/^[ !#-[\]-~]*$/.test(this.cron)) {
      return `at most ${MAX_CRON_LENGTH} ASCII characters, without quotes or backslashes`;
    }
    const dialectProblem = dialectProblemOf(this.cron);
    if (dialectProblem !== undefined) return dialectProblem;
    try {
      // A date in the past is fine, because its job may have to be caught up.
      return this.next(0) === Infinity ? "it never matches any date" : undefined;
    } catch (error) {
      return messageOf(error);
    }
  }

  #parsed(): Croner.Cron {
    const id = `${this.timeZone} ${this.cron}`;
    const cached = parsed.get(id);
    if (cached !== undefined) return cached;

    // Without this rule, "0 2,14 * * *" runs twice when daylight saving time ends, and not at 2:00 when it
    // begins.
    const options = { timezone: this.timeZone, fixedTimeRule: "no-wildcard" } as const;
    const cron = new this.#Cron(withExplicitRanges(this.cron), options);
    if (parsed.size >= MAX_PARSED) parsed.clear();
    parsed.set(id, cron);
    return cron;
  }
}

/**
 * Finds the expressions of Amazon EventBridge, Quartz and Linux that would silently mean something else here.
 */
function dialectProblemOf(cron: string): string | undefined {
  if (/^(cron|rate|at)\(/i.test(cron)) return "this is EventBridge syntax; write only the five fields";

  const fields = cron.split(" ");
  return eventBridgeOrQuartzProblemOf(fields) ?? crontabProblemOf(fields);
}

function eventBridgeOrQuartzProblemOf(fields: readonly string[]): string | undefined {
  const [, , hour, day, month, weekday] = fields;
  if (weekday === undefined) return undefined;

  // EventBridge has the minute first and the year last, and always a "?" for one of its two day fields.
  if (hour === "?" || month === "?") {
    return "it looks like EventBridge, but a six-field expression starts with seconds here; remove the year, and use weekday names";
  }

  // Quartz requires the "?" whenever a weekday is given, and only Quartz has a seventh field.
  const mayBeQuartz = day === "?" || fields.length === 7;
  const hasWeekdayNumber = /(^|[,-])\d/.test(weekday);
  if (mayBeQuartz && (hasWeekdayNumber || weekday.toUpperCase() === "L")) {
    return "Quartz counts Sunday as 1, but here Monday is 1; use weekday names, as in MON-FRI";
  }
  return undefined;
}

/**
 * If both day fields are restricted, a date needs to match only one of them. Linux (Vixie cron and cronie)
 * makes an exception if either field starts with "*": then a date must match both. Croner doesn't, so a job
 * that a crontab runs on Saturdays with an odd date would run on every odd date and on every Saturday.
 */
function crontabProblemOf(fields: readonly string[]): string | undefined {
  const [day = "*", , weekday = "*"] = fields.slice(fields.length === 5 ? 2 : 3);
  const dayFields = [day, weekday];
  const areBothRestricted = dayFields.every((field) => field !== "*" && field !== "?");
  // With a "+", croner requires both too.
  const requiresBoth = weekday.startsWith("+");
  if (!areBothRestricted || requiresBoth || !dayFields.some((field) => field.startsWith("*")))
    return undefined;

  return (
    "a Linux crontab runs it only if both the day of the month and the weekday match, but here either one would be " +
    `enough; write the weekday as +${weekday} to require both, or replace the * with a range to accept either`
  );
}

/** The last value of each field, from the second to the year. */
const FIELD_ENDS = ["59", "59", "23", "31", "12", "6", "9999"];

/** Rewrites "0/15" as "0-59/15", and "?" as "*". Both mean the same in every dialect that has them. */
function withExplicitRanges(cron: string): string {
  const fields = cron.split(" ");
  if (fields.length < 5) return cron;

  const ends = fields.length === 5 ? FIELD_ENDS.slice(1) : FIELD_ENDS;
  return fields
    .map((field, i) => (field === "?" ? "*" : field.replace(/(?<=^|,)(\w+)\//g, `$1-${ends[i]}/`)))
    .join(" ");
}

/**
 * Croner treats an empty zone as the host's own, and two hosts in different zones would run the job twice.
 */
function checkTimeZone(timeZone: string): void {
  // A formatter takes tens of kilobytes outside of the heap, which the garbage collector is slow to free.
  if (validTimeZones.has(timeZone)) return;
  try {
    Intl.DateTimeFormat("en", { timeZone });
  } catch {
    throw new InvalidOptionError("timeZone", 'the name of a time zone, such as "Europe/Berlin"', timeZone);
  }
  validTimeZones.add(timeZone);
}

async function loadCroner(): Promise<CronClass> {
  const { Cron } = await import("croner");

  // An override, or a bundle that leaves croner external, can give us the application's copy. An older one
  // would ignore this option, and repeat runs when daylight saving time ends.
  if (!("fixedTimeRule" in new Cron("* * * * *").options)) {
    const versions = { found: "an older version", needed: "11.0.1" };
    throw new MissingPackageError(["croner"], "cron expressions need", { versions });
  }
  return Cron;
}
