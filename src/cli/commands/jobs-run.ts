/** `quorum-lock jobs --run`: asks a live host to run a job, and waits for the result. */
import type { RunPlan } from "../../jobs/admin/request-run.js";
import type { Locker } from "../../api/locker.js";
import { formatMs } from "../../config/duration.js";
import { formatValue, RunRequestError } from "../../errors/errors.js";
import { formatTime } from "../../jobs/run/warn.js";
import type { RunReport } from "../../jobs/records/job-report.js";
import type { Arguments } from "../command-spec.js";
import { confirm } from "../confirm.js";
import { CommandLineError, EXIT, signalExitCode, type ExitCode } from "../exit-codes.js";
import { print, printError } from "../output/terminal.js";
import { usage } from "../parse-arguments.js";
import { requester } from "../requester.js";
import { SCHEDULED_RULE, timeOf } from "../run/settings.js";
import { ENDING_SIGNALS } from "../signals.js";
import { keyText, timeIn } from "../../summary/text.js";

const EXITS: Readonly<Record<RunRequestError["reason"], ExitCode>> = {
  "not-found": EXIT.problem,
  "already-succeeded": EXIT.problem,
  cancelled: EXIT.problem,
  "not-scheduled": EXIT.usage,
  busy: EXIT.held,
  "no-host": EXIT.unavailable,
  unknown: EXIT.unavailable,
};

/** The value of `--scheduled-at`. Throws if it is invalid. */
export function wantedRun(args: Arguments): Date | "now" | undefined {
  const text = args.one("scheduled-at");
  if (text === undefined || text === "now") return text;
  const date = timeIn(text) ?? timeOf(text);
  if (!Number.isNaN(date.getTime())) return date;
  throw usage(
    "jobs",
    `--scheduled-at must be "now", a time as jobs NAME shows it, or ${SCHEDULED_RULE}; got ${formatValue(text)}`,
  );
}

/** Resolves to the finished run. Progress goes to stderr, so that it also appears with `--json`. */
export async function runJob(locker: Locker, name: string, args: Arguments): Promise<RunReport> {
  const stopping = new AbortController();
  const { signal } = stopping;
  try {
    const waitMs = args.number("wait");
    const plan = await locker.admin.planRun(name, { scheduledAt: wantedRun(args) });
    printError(planText(name, plan));
    if (plan.repeats?.outcome === "interrupted") {
      printError(
        `that run was interrupted, but may still be running on ${keyText(plan.repeats.label)} without its lock. Another host would start beside it`,
      );
    }
    if (plan.hasSucceeded) await confirm("jobs", args, "That run has already succeeded. Run it again?");

    for (const each of ENDING_SIGNALS) process.once(each, () => stopping.abort(each));
    return await locker.admin.requestRun(name, {
      scheduledAt: plan.scheduledAt,
      // Not `--yes` alone: the run may succeed elsewhere before a host takes the request.
      force: plan.hasSucceeded,
      waitMs,
      requestedBy: requester(),
      signal,
      onStart: ({ label }) => printError(`started on ${keyText(label)}`),
    });
  } catch (error) {
    if (!(error instanceof RunRequestError)) throw error;
    const exit = signal.aborted ? signalExitCode(signal.reason as NodeJS.Signals) : EXITS[error.reason];
    throw new CommandLineError(exit, error.message, { cause: error });
  }
}

/** Prints the result. With `isQuiet`, it leaves stdout alone. Returns the exit code. */
export function reportRun(name: string, run: RunReport, isQuiet: boolean): number {
  const { outcome, startedAt, endedAt, reason } = run;
  const took = startedAt && endedAt ? ` after ${formatMs(endedAt.getTime() - startedAt.getTime())}` : "";
  const what = outcome === "interrupted" ? "was interrupted" : outcome.replace("-", " ");
  const text = `job ${formatValue(name)} ${what} on ${keyText(run.label)}${took}`;

  if (outcome === "succeeded") {
    if (!isQuiet) print(text);
    if (reason !== undefined) printError(reason);
    return EXIT.ok.code;
  }
  printError(
    `${text}: ${reason === undefined ? "its host stopped, or lost the lock and may still be running it" : keyText(reason)}`,
  );
  return EXIT.problem.code;
}

function planText(name: string, { scheduledAt, repeats, hasSucceeded }: RunPlan): string {
  if (scheduledAt === "now") return `asking a host for a new, manual run of ${formatValue(name)}`;
  const skipped = repeats?.outcome === "skipped" ? "was skipped" : "did not succeed";
  const run = `the run of ${formatValue(name)} scheduled for ${formatTime(scheduledAt.getTime())}`;
  return `asking a host to repeat ${run}, which ${hasSucceeded ? "succeeded" : skipped}`;
}
