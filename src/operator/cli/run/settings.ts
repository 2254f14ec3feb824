/** Reads and checks the arguments of `quorum-lock run`. */
import type { Config } from "../../../config/read-config.js";
import { InvalidOptionError, formatValue } from "../../../core/errors/errors.js";
import { parseCron, type CronSchedule } from "../../../jobs/run/cron.js";
import type { RunOnceOptions } from "../../../jobs/run/run-once-options.js";
import { CATCH_UP_MS_DEFAULT } from "../../../jobs/schedule/schedule-options.js";
import { formatTime } from "../../../jobs/run/warn.js";
import { checkKey } from "../../../core/options/keys.js";
import { DEFAULTS, LIMITS } from "../../../core/options/limits.js";
import { usage, type Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { MIN_RUN_TTL_MS } from "./kill-deadlines.js";
import { EXIT } from "../exit-codes.js";
import { hostTimeZone } from "../../diagnosis/host-time-zone.js";
import { MAX_LOOKBACK_MS } from "../../../jobs/rules/job-retention.js";

export interface RunSettings {
  readonly config: Config;
  /** At least one. */
  readonly keys: readonly string[];
  readonly command: readonly [name: string, ...args: string[]];
  readonly ttlMs: number;
  /** Undefined for the default: the locker's own, or `outageWaitMs` for a run-once job. */
  readonly waitMs: number | undefined;
  readonly killGraceMs: number | undefined;
  readonly timeoutMs: number | undefined;
  /** The semaphore's size, or undefined for an exclusive lock. */
  readonly permits: number | undefined;
  /** `--leader`: waits indefinitely, and restarts the command on re-election. */
  readonly leads: boolean;
  /** Undefined for a plain lock. */
  readonly once: OnceSettings | undefined;
}

export interface OnceSettings {
  readonly run: Pick<RunOnceOptions, "everyMs" | "scheduledAt" | "retries" | "retryDelayMs" | "ifUnknown">;
  /** Set under `--cron`. */
  readonly times: CronSchedule | undefined;
  readonly skippedCode: number;
  /** The flag that made this a run-once job. Omitting it forces a run. */
  readonly option: `--${(typeof RUN_OPTIONS)[number]}`;
}

export const RUN_TTL_MS_DEFAULT = 30_000;

/** Rejects with a `CommandLineError` or an `InvalidConfigError`. */
export async function readRunSettings(args: Arguments): Promise<RunSettings> {
  const config = await readCommonOptions(args, MIN_RUN_TTL_MS);
  const { maxValidityMs = DEFAULTS.maxValidityMs } = config.options;
  const once = await readOnce(args, config.options.clockSkewMs ?? DEFAULTS.clockSkewMs);
  const { ttlMs = Math.min(RUN_TTL_MS_DEFAULT, maxValidityMs) } = config.options;

  const leads = args.has("leader");
  const keys = args.all("key");
  const apart = ["permits", "leader", ...RUN_OPTIONS, ...(leads ? ["wait"] : [])];
  const [kind, another] = apart.filter((each) => args.has(each));
  if (another !== undefined) throw usage("run", `--${kind} and --${another} cannot be combined`);
  if (kind !== undefined && keys.length > 1) throw usage("run", `--${kind} takes only one --key`);
  if (keys.length > LIMITS.maxKeys) throw usage("run", `--key can be given at most ${LIMITS.maxKeys} times`);

  return {
    config: { ...config, options: { ...config.options, ttlMs } },
    keys: keys.map(checkKey),
    command: checkedCommand(args.words),
    ttlMs,
    waitMs: leads ? LIMITS.maxWaitMs : config.options.waitMs,
    permits: args.number("permits"),
    leads,
    killGraceMs: args.number("kill-grace"),
    timeoutMs: args.number("timeout"),
    once,
  };
}

/** The flags that identify a run, so that it happens only once. */
const RUN_OPTIONS = ["cron", "once-per", "scheduled-at", "kubernetes-job"] as const;

async function readOnce(args: Arguments, clockSkewMs: number): Promise<OnceSettings | undefined> {
  if (args.has("time-zone") && !args.has("cron")) throw usage("run", "--time-zone needs --cron");
  if (args.has("retry-delay") && !args.has("retries")) throw usage("run", "--retry-delay needs --retries");
  const option = RUN_OPTIONS.find((each) => args.has(each));
  if (option === undefined) {
    const extra = ["retries", "if-unknown", "skipped-code"].find((each) => args.has(each));
    if (extra === undefined) return undefined;
    throw usage("run", `--${extra} needs --cron, --once-per, --scheduled-at or --kubernetes-job`);
  }

  const ifUnknown = args.one("if-unknown") ?? "run";
  if (ifUnknown !== "run" && ifUnknown !== "skip") {
    throw usage("run", `--if-unknown must be run or skip; got ${formatValue(ifUnknown)}`);
  }
  const settingsFor = (run: OnceSettings["run"], times?: CronSchedule): OnceSettings => ({
    run: { ...run, retries: args.number("retries"), retryDelayMs: args.number("retry-delay"), ifUnknown },
    times,
    skippedCode: args.number("skipped-code") ?? EXIT.ok.code,
    option: `--${option}`,
  });
  const text = args.one(option) ?? "";
  switch (option) {
    case "cron": {
      const times = await readCron(text, args.one("time-zone"));
      return settingsFor({ scheduledAt: currentScheduledTime(times, clockSkewMs) }, times);
    }
    case "once-per":
      return settingsFor({ everyMs: args.number(option) });
    case "scheduled-at":
      return settingsFor({ scheduledAt: dateOf(text) });
    case "kubernetes-job": {
      // A Job that was started manually always runs.
      const scheduledAt = timeOfJob(text);
      return scheduledAt && settingsFor({ scheduledAt });
    }
  }
}

async function readCron(cron: string, timeZone = hostTimeZone()): Promise<CronSchedule> {
  if (timeZone === undefined) {
    throw usage("run", "cannot determine this host's time zone; set one, as in --time-zone Europe/Berlin");
  }
  try {
    return await parseCron({ cron, timeZone });
  } catch (error) {
    if (!(error instanceof InvalidOptionError)) throw error;
    const flag = error.option === "timeZone" ? "--time-zone" : "--cron";
    throw usage("run", `${flag} must be ${error.rule}; got ${formatValue(error.value)}`);
  }
}

/** The scheduled time for which cron has just started this command. */
function currentScheduledTime(times: CronSchedule, clockSkewMs: number): Date {
  const nowMs = Date.now();
  const lastMs = times.triggeredAt(nowMs, clockSkewMs);
  if (nowMs - lastMs <= CATCH_UP_MS_DEFAULT) return new Date(lastMs);

  // Most likely the expression or the zone differs from the crontab. Running would hide that.
  const last =
    lastMs === -Infinity ? "has not been due yet" : `was last due at ${formatTime(lastMs)}, over an hour ago`;
  throw usage(
    "run",
    `--cron ${formatValue(times.cron)} in ${times.timeZone} ${last}, so the command was not started. Use the same schedule ` +
      "and time zone as your crontab or timer. To run the command now, omit --cron",
  );
}

/**
 * A CronJob appends the scheduled time in minutes since 1970 to its Job's name, and a pod appends five more
 * characters without vowels. So a suffix such as "-retry" indicates a manually created Job. So does a date
 * such as 31122026, which is far from the current time when read as minutes.
 */
const SCHEDULED_JOB = /-(\d{8})(?:-[b-df-hj-np-tv-z2-9]{5})?$/;

/** The Job's scheduled time, or undefined if it was created manually. */
function timeOfJob(name: string): Date | undefined {
  if (!/^[a-z0-9][a-z0-9.-]*$/.test(name)) {
    const rule = "the name of a Job, such as nightly-report-29695860";
    throw usage("run", `--kubernetes-job must be ${rule}; got ${formatValue(name)}`);
  }
  const ms = Number(SCHEDULED_JOB.exec(name)?.[1]) * 60_000;
  return ms > Date.now() - MAX_LOOKBACK_MS && ms < Date.now() + 86_400_000 ? new Date(ms) : undefined;
}

const ISO_WITH_ZONE = /^\d{4}-\d\d-\d\dT\d\d:\d\d.*(Z|[+-]\d\d:?\d\d)$/;

const SCHEDULED_RULE = "a timestamp with a time zone, such as 2026-12-20T04:00Z, or Unix seconds";

/**
 * Returns an invalid date if the text breaks `SCHEDULED_RULE`. A zone is required, because hosts may be in
 * different zones.
 */
function timeOf(text: string): Date {
  return new Date(
    /^\d{1,11}$/.test(text) ? Number(text) * 1000 : ISO_WITH_ZONE.test(text) ? text : Number.NaN,
  );
}

function dateOf(text: string): Date {
  const date = timeOf(text);
  if (!Number.isNaN(date.getTime())) return date;
  const job = /[a-z]-/.test(text) ? "; for a Kubernetes Job name, use --kubernetes-job" : "";
  throw usage("run", `--scheduled-at must be ${SCHEDULED_RULE}; got ${formatValue(text)}${job}`);
}

function checkedCommand([name, ...args]: readonly string[]): RunSettings["command"] {
  if (name === undefined || name === "") {
    throw usage("run", "the command is missing: add -- followed by the command and its arguments");
  }
  if (name.startsWith("-"))
    throw usage("run", `the command must not begin with a dash; got ${formatValue(name)}`);
  return [name, ...args];
}
