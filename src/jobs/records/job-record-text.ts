/**
 * A job record as JSON that an operator can read. It is pure ASCII, so no database encoding can change it.
 */
import { formatValue } from "../../core/errors/errors.js";
import {
  mergeJobs,
  NO_JOB,
  OUTCOMES,
  type JobRecord,
  type Outcome,
  type RunEntry,
  type StoredSchedule,
} from "../rules/job-record.js";
import type { ParsedJob, StoredJob } from "../rules/job-copy.js";
import {
  asciiJson,
  MAX_CRON_LENGTH,
  encodedLength,
  MAX_LABEL_LENGTH,
  storedLabel,
  storedReason,
} from "../rules/job-limits.js";

const FORMAT = 1;

export function formatStoredJob({ record, claimedMs, rebuiltMs }: StoredJob): string {
  const { claim, fence, schedule, runs, lastSuccess, lastFailure, tombstone } = record;
  // JSON omits the fields that are undefined.
  return asciiJson({
    format: FORMAT,
    schedule: schedule && {
      cron: schedule.cron,
      timeZone: schedule.timeZone,
      since: isoOf(schedule.sinceMs),
      next: isoOf(schedule.nextMs),
      label: schedule.label,
      revision: schedule.revision,
    },
    claim: claim && {
      scheduledAt: isoOf(claim.scheduledMs),
      maxAttempts: claim.retries?.maxAttempts,
      retryWindowMs: claim.retries?.windowMs,
      revision: claim.revision,
    },
    fence: fence > 0 ? fence : undefined,
    runs: runs.map(runJson),
    lastSuccess: lastSuccess && runJson(lastSuccess),
    lastFailure: lastFailure && runJson(lastFailure),
    tombstone: tombstone && {
      revision: tombstone.revision,
      voided: tombstone.voided && {
        after: isoOf(tombstone.voided.afterMs),
        revision: tombstone.voided.revision,
      },
    },
    server: { claimedMs, rebuiltMs },
  });
}

/**
 * Never throws. `text` is undefined if the server has no record.
 *
 * Damage rarely leaves valid JSON. So an object with a `format` that we can't read in full counts as a newer
 * version's, even if it only has one unknown field or outcome. If it counted as corrupt, it would be
 * replaced: the job would lose its history, and its last run could start again.
 */
export function parseStoredJob(
  text: string | undefined,
): ParsedJob | { readonly kind: "newer-format"; readonly problem: string } {
  if (text === undefined) {
    return { kind: "valid", job: { record: NO_JOB, claimedMs: undefined, rebuiltMs: undefined } };
  }

  let fields: Fields | undefined;
  try {
    fields = new Fields(JSON.parse(text), "");
    return { kind: "valid", job: storedJobIn(fields) };
  } catch (error) {
    // The message of a syntax error would quote the text, which may be another application's data.
    const problem = error instanceof FieldError ? error.message : "it is not JSON";
    return { kind: fields?.has("format") === true ? "newer-format" : "corrupt", problem };
  }
}

function storedJobIn(fields: Fields): StoredJob {
  const format = fields.number("format");
  if (format !== FORMAT) throw new FieldError(`it has format ${format}`);

  const server = fields.object("server");
  const claimedMs = server.optionalNumber("claimedMs");
  const rebuiltMs = server.optionalNumber("rebuiltMs");
  const record = recordIn(fields);
  fields.rejectUnread();
  return { record, claimedMs, rebuiltMs };
}

function isoOf(ms: number | undefined): string | undefined {
  return ms === undefined || ms === Infinity ? undefined : new Date(ms).toISOString();
}

/** A run writes the same history twice to each server, and formatting its dates is most of the work. */
const formatted = new WeakMap<RunEntry, object>();

function runJson(run: RunEntry): object {
  const json = formatted.get(run) ?? fieldsOf(run);
  formatted.set(run, json);
  return json;
}

function fieldsOf(run: RunEntry): object {
  return {
    scheduledAt: isoOf(run.scheduledMs),
    for: isoOf(run.forMs),
    previous: isoOf(run.previousMs),
    outcome: run.outcome,
    attempt: run.attempt,
    handovers: run.handovers,
    withdrawn: run.isWithdrawn,
    startedAt: isoOf(run.startedMs),
    endedAt: isoOf(run.endedMs),
    retryAt: isoOf(run.retryMs),
    interrupted: run.interrupted && { label: run.interrupted.label, token: run.interrupted.token },
    label: run.label,
    token: run.token,
    missed: run.missed,
    reason: run.reason,
    revision: run.revision,
  };
}

function recordIn(fields: Fields): JobRecord {
  // Merging restores the order and the limit of the runs, in case the text was edited.
  return mergeJobs(NO_JOB, {
    schedule: fields.optional("schedule", scheduleIn),
    claim: fields.optional("claim", (claim) => ({
      scheduledMs: claim.time("scheduledAt"),
      ...(claim.has("maxAttempts") && {
        retries: {
          maxAttempts: claim.number("maxAttempts"),
          windowMs: claim.optionalNumber("retryWindowMs"),
        },
      }),
      revision: claim.number("revision"),
    })),
    fence: fields.optionalNumber("fence") ?? 0,
    runs: fields.list("runs").map(runIn),
    lastSuccess: fields.optional("lastSuccess", runIn),
    lastFailure: fields.optional("lastFailure", runIn),
    tombstone: fields.optional("tombstone", (tombstone) => ({
      revision: tombstone.number("revision"),
      voided: tombstone.optional("voided", (voided) => ({
        afterMs: voided.time("after"),
        revision: voided.number("revision"),
      })),
    })),
  });
}

function scheduleIn(schedule: Fields): StoredSchedule {
  return {
    cron: schedule.text("cron", MAX_CRON_LENGTH),
    timeZone: schedule.text("timeZone", MAX_LABEL_LENGTH),
    sinceMs: schedule.time("since"),
    nextMs: schedule.optionalTime("next") ?? Infinity,
    label: storedLabel(schedule.text("label")),
    revision: schedule.number("revision"),
  };
}

function holderIn(attempt: Fields): Pick<RunEntry, "label" | "token"> {
  return { label: storedLabel(attempt.text("label")), token: attempt.number("token") };
}

function runIn(run: Fields): RunEntry {
  return {
    scheduledMs: run.optionalTime("scheduledAt"),
    ...(run.has("for") && { forMs: run.time("for") }),
    ...(run.has("previous") && { previousMs: run.time("previous") }),
    attempt: run.number("attempt"),
    ...(run.has("handovers") && { handovers: run.number("handovers") }),
    ...(run.has("withdrawn") && run.boolean("withdrawn") && { isWithdrawn: true }),
    outcome: run.oneOf<Outcome>("outcome", OUTCOMES),
    startedMs: run.time("startedAt"),
    endedMs: run.optionalTime("endedAt"),
    ...(run.has("retryAt") && { retryMs: run.time("retryAt") }),
    ...(run.has("interrupted") && { interrupted: holderIn(run.object("interrupted")) }),
    label: storedLabel(run.text("label")),
    token: run.number("token"),
    missed: run.number("missed"),
    reason: run.has("reason") ? storedReason(run.text("reason")) : undefined,
    revision: run.number("revision"),
  };
}

class FieldError extends Error {}

/** The year 10000. Later dates have a longer text, and overflow in some date arithmetic. */
const MAX_TIME_MS = 253_402_300_800_000;

/** Typed access to a JSON object. Every method throws a `FieldError` that names the invalid field. */
class Fields {
  readonly #values: Readonly<Record<string, unknown>>;
  readonly #path: string;
  readonly #namesRead: string[] = [];
  readonly #children: Fields[] = [];

  constructor(value: unknown, path: string) {
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      throw new FieldError(`${path === "" ? "it" : `its field ${path.slice(0, -1)}`} is not an object`);
    }
    this.#values = value as Readonly<Record<string, unknown>>;
    this.#path = path;
  }

  has(name: string): boolean {
    return this.#values[name] !== undefined;
  }

  object(name: string): Fields {
    return this.#child(this.#read(name), name);
  }

  optional<T>(name: string, read: (fields: Fields) => T): T | undefined {
    return this.has(name) ? read(this.object(name)) : undefined;
  }

  list(name: string): readonly Fields[] {
    const value = this.#read(name);
    if (!Array.isArray(value)) throw this.#invalid(name, "a list");
    return value.map((element, i) => this.#child(element, `${name}[${i}]`));
  }

  text(name: string, maxLength = Infinity): string {
    const value = this.#read(name);
    if (typeof value !== "string" || encodedLength(value) > maxLength)
      throw this.#invalid(name, "a valid string");
    return value;
  }

  oneOf<T extends string>(name: string, allowed: readonly T[]): T {
    const value = allowed.find((each) => each === this.#read(name));
    if (value === undefined) throw this.#invalid(name, `one of ${allowed.join(", ")}`);
    return value;
  }

  number(name: string): number {
    const value = this.#read(name);
    const isValid = typeof value === "number" && Number.isInteger(value) && Math.abs(value) <= 2 ** 53;
    if (!isValid) throw this.#invalid(name, "an integer");
    return value;
  }

  boolean(name: string): boolean {
    const value = this.#read(name);
    if (typeof value !== "boolean") throw this.#invalid(name, "true or false");
    return value;
  }

  optionalNumber(name: string): number | undefined {
    return this.has(name) ? this.number(name) : undefined;
  }

  time(name: string): number {
    const ms = Date.parse(this.text(name));
    if (!(Math.abs(ms) < MAX_TIME_MS)) throw this.#invalid(name, "a time");
    return ms;
  }

  optionalTime(name: string): number | undefined {
    return this.has(name) ? this.time(name) : undefined;
  }

  /**
   * Throws if this object, or one inside it, has a field that nothing has read. A write would drop that
   * field.
   */
  rejectUnread(): void {
    const name = Object.keys(this.#values).find((each) => !this.#namesRead.includes(each));
    if (name !== undefined) throw new FieldError(`its field ${formatValue(this.#path + name)} is unknown`);
    for (const child of this.#children) child.rejectUnread();
  }

  #read(name: string): unknown {
    this.#namesRead.push(name);
    return this.#values[name];
  }

  #child(value: unknown, name: string): Fields {
    const child = new Fields(value, `${this.#path}${name}.`);
    this.#children.push(child);
    return child;
  }

  #invalid(name: string, expected: string): FieldError {
    return new FieldError(`its field ${this.#path}${name} is not ${expected}`);
  }
}
