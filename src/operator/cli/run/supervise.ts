/**
 * Supervises the command of `quorum-lock run`. It forwards signals, and terminates all of the command's
 * processes before the lease expires or the lock is released. The watchdog does the same if quorum-lock
 * itself fails.
 *
 * The command goes through these phases:
 * 1. Gated: its process exists, but waits until the watchdog has the deadlines.
 * 2. Running: each renewal of the lease postpones the deadlines.
 * 3. Lingering: it has exited, and the processes that it left behind have some time to do so too.
 * 4. Terminating: SIGTERM was sent, and SIGKILL follows at `killAt`. There is no way back, even if a renewal
 *    succeeds now. A command whose processes all exit in time skips this phase.
 * 5. Finished: all processes are gone, or have survived SIGKILL for too long.
 */
import { type LossReason, type VoteReport } from "../../../core/errors/errors.js";
import { explained, explainOutage } from "../../../core/errors/explain-outage.js";
import { formatKey, formatList, formatMs } from "../../../core/errors/format.js";
import type { Locker } from "../../../core/api/locker.js";
import type { JoinedLease } from "../../../core/locker/lease/several-keys.js";
import { exitCodeOf, type Ending } from "../exit-codes.js";
import { forgetStop } from "../exit.js";
import { endingInstants, type EndingInstants, type EndingTimes } from "./kill-deadlines.js";
import type { GatedCommand } from "./gate.js";
import { groupOf, livingGroups, signalAll, signalGroup, terminateAll } from "./process-group.js";
import { before, earlier, instantIn, msUntil, type SharedInstant } from "./shared-clock.js";
import {
  ENDING_SIGNALS,
  HUNG_UP,
  LEADER_SIGNALS,
  PAUSE_REFUSED,
  PAUSE_SIGNAL,
  STOPPING_SIGNALS,
} from "../signals.js";
import { printError } from "../output/terminal.js";
import type { Watchdog, WatchdogEvents } from "./watchdog.js";

export interface Supervised {
  readonly locker: Locker;
  readonly lease: JoinedLease;
  readonly command: GatedCommand;
  readonly watchdog: Watchdog;
  readonly times: EndingTimes;
  /** Says how long an unreleased key stays locked. */
  readonly untilExpiry: string;
  /** How long the command may run; undefined for no limit. */
  readonly timeoutMs: number | undefined;
  /** Called, perhaps repeatedly, once the command is asked to stop, so that the run can no longer succeed. */
  readonly onStopping: () => void;
}

/** Why the command is being terminated. */
export type TerminationCause =
  /** The lock is lost, or is about to expire. */
  | "lock"
  /** The command has exited, but its child processes have not. */
  | "leftovers"
  /** A second Ctrl-C. */
  | "interrupted"
  /** The watchdog keeps dying. */
  | "watchdog"
  /** The command has exceeded `--timeout`. */
  | "timeout";

export interface Outcome {
  /** The command's exit code. Undefined if it survived SIGKILL. */
  readonly exitCode: number | undefined;
  /** The command itself exited with 0, and nothing had asked it to stop. Any `cause` came after that. */
  readonly hasSucceeded: boolean;
  readonly cause: TerminationCause | undefined;
  /** SIGINT has killed the command, has made us kill it, or has ended our wait for its processes. */
  readonly wasInterrupted: boolean;
  /** If any process is still running, the lock must not be released. */
  readonly allGone: boolean;
}

/** Timers stop while the host is suspended, so the clocks are checked at least this often. */
const CHECK_INTERVAL_MS = 100;
const RECHECK_DELAY_MS = 20;
/** Time for child processes to exit on their own, such as a `tee` that is flushing a log. */
const LINGER_MS = 250;
/** The same after a success, when they may still be doing its work, as in `dump | tee >(xz)`. */
const LINGER_AFTER_SUCCESS_MS = 10_000;
/** How long to wait after SIGKILL. A process that survives it belongs to another user, or is stuck in I/O. */
const GIVE_UP_AFTER_MS = 5_000;
/** A second Ctrl-C within this time, or within the grace period if that is longer, kills the command. */
const SECOND_CTRL_C_MS = 2_000;
/**
 * Wrappers such as npx forward a Ctrl-C that the terminal has also sent to us. Two this close together count
 * as one.
 */
const SAME_CTRL_C_MS = 200;
/** 128 plus the number of SIGHUP, as a shell reports it. */
const KILLED_BY_HANGUP = 129;

/** Starts the command once the watchdog is ready, and supervises it until all its processes are gone. */
export class Supervisor implements WatchdogEvents {
  readonly outcome: Promise<Outcome>;
  readonly #parts: Supervised;
  readonly #group: ReturnType<typeof groupOf>;
  readonly #stopListening: readonly (() => void)[];
  #resolve: (outcome: Outcome) => void = () => undefined;
  #deadline: EndingInstants;
  #termination: { readonly cause: TerminationCause; readonly killAt: SharedInstant } | undefined;
  #exitCode: number | undefined;
  /** A command that is asked to stop may exit with 0 before it has finished. */
  #isAskedToStop = false;
  #wasHungUp = false;
  #wasInterrupted = false;
  #hasSucceeded = false;
  #timeoutAt: SharedInstant | undefined;
  #lingerUntil: SharedInstant | undefined;
  /** By the monotonic clock alone, because a killed process can't exit while the host is suspended. */
  #giveUpAtMs: number | undefined;
  #interruptedAt: SharedInstant | undefined;
  #lost: { readonly reason: LossReason; readonly outage?: string } | undefined;
  /** The last failed renewal. Cleared by a successful one. */
  #failed: { readonly key: string; readonly votes: readonly VoteReport[] } | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isFinished = false;

  constructor(parts: Supervised) {
    const { locker, lease, command, watchdog, times } = parts;
    this.#parts = parts;
    this.#group = groupOf(command.pid);
    this.#deadline = endingInstants(validUntil(lease), times);
    this.outcome = new Promise((resolve) => (this.#resolve = resolve));

    this.#stopListening = [
      locker.on("extended", () => {
        this.#failed = undefined;
        this.#deadline = endingInstants(validUntil(lease), times);
        this.#updateWatchdog();
      }),
      locker.on("atRisk", (event) => (this.#failed = event)),
      locker.on("lost", (loss) => {
        this.#lost = loss;
        this.#check();
      }),
    ];
    void command.ended.then((ending) => this.#handleExit(ending));

    watchdog.reportTo(this);
    this.#check();
    this.#updateWatchdog();
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#isFinished) return;
    if (signal === PAUSE_SIGNAL) return printError(PAUSE_REFUSED);
    if (ENDING_SIGNALS.includes(signal) && this.#isWaitingAfterSuccess()) return this.#stopWaiting(signal);

    if (STOPPING_SIGNALS.includes(signal)) this.#noteStop();
    this.#wasHungUp ||= signal === "SIGHUP";
    if (signal === "SIGINT") return this.#handleCtrlC();

    if (!LEADER_SIGNALS.includes(signal)) signalGroup(this.#group, signal);
    else if (this.#exitCode === undefined) this.#parts.command.signal(signal);
  }

  #noteStop(): void {
    this.#isAskedToStop = true;
    // After a success, the run only fails if processes that the command has left must be terminated.
    if (!this.#hasSucceeded || this.#termination !== undefined) this.#parts.onStopping();
  }

  #handleExit(ending: Ending): void {
    const exitCode = exitCodeOf(ending);
    this.#wasInterrupted ||= ending === "SIGINT";

    // If this process was stalled, the watchdog may have sent SIGTERM without our knowing yet.
    const wasLeftAlone = !this.#isAskedToStop && !this.#isLosingLock();
    this.#exitCode = exitCode;
    this.#hasSucceeded = exitCode === 0 && wasLeftAlone;

    const patientUntil = instantIn(LINGER_AFTER_SUCCESS_MS);
    this.#lingerUntil = this.#hasSucceeded
      ? earlier(patientUntil, this.#timeoutAt ?? patientUntil)
      : instantIn(LINGER_MS);
    this.#check();
    if (this.#wasHungUp && exitCode === KILLED_BY_HANGUP) printError(HUNG_UP);
  }

  #isWaitingAfterSuccess(): boolean {
    return this.#hasSucceeded && this.#termination === undefined;
  }

  /** The signal isn't forwarded. If it killed the remaining processes, they would seem to have finished. */
  #stopWaiting(signal: NodeJS.Signals): void {
    this.#wasInterrupted ||= signal === "SIGINT";
    this.#lingerUntil = instantIn(0);
    this.#check();
    if (signal === "SIGINT") this.#interruptedAt = instantIn(0);
  }

  /** Forwards the first Ctrl-C, and kills the command on the second. */
  #handleCtrlC(): void {
    const sinceLastMs = this.#interruptedAt === undefined ? Infinity : -msUntil(this.#interruptedAt);
    if (sinceLastMs < SAME_CTRL_C_MS) return;

    const isSecond = sinceLastMs < Math.max(SECOND_CTRL_C_MS, this.#parts.times.graceMs);
    if (isSecond || this.#termination !== undefined) return this.#kill();

    // The time is taken after signalling, which is slow on a busy host. A duplicate of this Ctrl-C may be
    // queued meanwhile, and must not be mistaken for a second one.
    signalGroup(this.#group, "SIGINT");
    this.#interruptedAt = instantIn(0);
  }

  watchdogIsReady(): void {
    if (this.#termination !== undefined || this.#exitCode !== undefined) return;
    const { command, timeoutMs } = this.#parts;
    if (timeoutMs !== undefined) this.#timeoutAt ??= instantIn(timeoutMs);
    command.open();
  }

  watchdogIsEnding(): void {
    if (this.#termination === undefined && !this.#isFinished) this.#terminate("lock", "watchdog");
  }

  watchdogIsLost(): void {
    if (this.#termination === undefined && !this.#isFinished) this.#terminate("watchdog");
    this.#check();
  }

  /** Sends the current deadlines to the watchdog. */
  #updateWatchdog(): void {
    const { watchdog, lease, times, untilExpiry } = this.#parts;
    watchdog.order({
      ...this.#deadline,
      ...(this.#termination === undefined ? {} : { killAt: this.#termination.killAt }),
      group: this.#group,
      graceMs: times.graceMs,
      terminated: this.#termination !== undefined,
      exitMessage:
        `quorum-lock itself was killed, so its watchdog terminated the command. The lock was not released: key ` +
        `${keysText(lease.keys)} ${untilExpiry}`,
    });
  }

  /** Sends any signals that are due, and then either finishes or schedules the next check. */
  #check(): void {
    clearTimeout(this.#timer);
    if (this.#isFinished) return;

    const cause = this.#termination === undefined ? this.#causeToTerminate() : undefined;
    if (cause !== undefined) this.#terminate(cause);

    const killAt = this.#termination?.killAt;
    if (killAt !== undefined && msUntil(killAt) <= 0) {
      signalAll(this.#group, "SIGKILL");
      // Not counted from `killAt`, which is long past if this process was stopped or the host was suspended.
      this.#giveUpAtMs ??= performance.now() + GIVE_UP_AFTER_MS;
    }

    if (!this.#hasLiveProcesses()) return this.#finish({ allGone: true });
    this.#scheduleCheck(killAt ?? this.#deadline.terminateAt);
  }

  /**
   * Only this check may give up, because it runs after pending events were read. After a stall of this
   * process, the loss of the lock can be reported before the command's exit.
   */
  #scheduledCheck(): void {
    this.#check();
    if (!this.#isFinished && performance.now() > (this.#giveUpAtMs ?? Infinity))
      this.#finish({ allGone: false });
  }

  /** Undefined while the command may keep running. */
  #causeToTerminate(): TerminationCause | undefined {
    if (this.#isLosingLock()) return "lock";
    if (this.#hasTimedOut()) return "timeout";

    // Child processes would otherwise keep working after the release, alongside the next holder.
    const hasLingered = this.#lingerUntil !== undefined && msUntil(this.#lingerUntil) <= 0;
    return hasLingered && this.#hasLiveProcesses() ? "leftovers" : undefined;
  }

  #scheduleCheck(nextSignalAt: SharedInstant): void {
    const dueMs = msUntil(nextSignalAt);
    // Only the command's own exit raises an event. After that, or after SIGKILL, its processes must be
    // polled. That scans every process of the host, so the long wait after a success does it less often.
    const isEnding = this.#exitCode !== undefined && !this.#isWaitingAfterSuccess();
    const intervalMs = isEnding || dueMs <= 0 ? RECHECK_DELAY_MS : CHECK_INTERVAL_MS;

    // setImmediate lets a pending message from the watchdog be read first. It may have sent SIGTERM already.
    const checkAgain = (): void => void setImmediate(() => this.#scheduledCheck());
    this.#timer = setTimeout(checkAgain, dueMs > 0 ? Math.min(intervalMs, dueMs) : intervalMs);
  }

  #isLosingLock(): boolean {
    return this.#lost !== undefined || msUntil(this.#deadline.terminateAt) <= 0;
  }

  #hasTimedOut(): boolean {
    return this.#exitCode === undefined && this.#timeoutAt !== undefined && msUntil(this.#timeoutAt) <= 0;
  }

  /** While the command itself is running, the slow scan for its processes is skipped. */
  #hasLiveProcesses(): boolean {
    return this.#exitCode === undefined || livingGroups(this.#group).length > 0;
  }

  /** Sends SIGTERM, unless the watchdog has done so. `#check` sends SIGKILL later. */
  #terminate(cause: TerminationCause, askedBy: "us" | "watchdog" = "us"): void {
    const killAt = earlier(instantIn(this.#parts.times.graceMs), this.#deadline.killAt);
    this.#termination = { cause, killAt };
    if (askedBy === "us") terminateAll(this.#group);
    this.#updateWatchdog();
    this.#noteStop();
    if (cause === "lock" || cause === "timeout") forgetStop();
    printError(this.#terminationText(cause));
  }

  #kill(): void {
    const isFirst = this.#termination === undefined;
    this.#wasInterrupted = true;
    this.#termination = { cause: this.#termination?.cause ?? "interrupted", killAt: instantIn(0) };
    this.#updateWatchdog();
    this.#check();
    if (isFirst) printError(this.#terminationText("interrupted"));
  }

  #finish({ allGone }: Pick<Outcome, "allGone">): void {
    this.#isFinished = true;
    for (const stop of this.#stopListening) stop();
    this.#resolve({
      exitCode: this.#exitCode,
      hasSucceeded: this.#hasSucceeded,
      cause: this.#termination?.cause,
      wasInterrupted: this.#wasInterrupted,
      allGone,
    });
  }

  #terminationText(cause: TerminationCause): string {
    const how = `SIGTERM now, SIGKILL within ${formatMs(this.#parts.times.graceMs)}`;
    switch (cause) {
      case "lock":
        return this.#lossText(`terminating the command: ${how}`);
      case "leftovers":
        return `the command has exited, but processes that it started have not; terminating them before the lock is released: ${how}`;
      case "timeout":
        return `the command timed out after ${formatMs(this.#parts.timeoutMs ?? 0)}; terminating it: ${how}`;
      case "interrupted":
        return "interrupted again; killing the command";
      case "watchdog":
        return `the watchdog could not be restarted, and the command must not run without it; terminating the command: ${how}`;
    }
  }

  #lossText(action: string): string {
    const keys = keysText(this.#parts.lease.keys);
    if (this.#lost?.reason === "revoked") {
      const why =
        this.#lost.outage ?? "it is gone from a majority of backends (force-released, evicted or deleted)";
      return `lock ${keys} was revoked: ${why}; ${action}`;
    }
    if (this.#failed !== undefined) {
      const { key, votes } = this.#failed;
      const { cause, nextStep } = explainOutage(votes);
      return explained(`no quorum to renew lock ${formatKey(key)}`, {
        cause: `${cause}; ${action}`,
        nextStep,
      });
    }
    return `lock ${keys} could not be renewed in time: quorum-lock was stalled (its process was stopped, or the host was suspended or overloaded); ${action}`;
  }
}

export function keysText(keys: readonly string[]): string {
  return formatList(keys.map(formatKey));
}

/** Reads the clocks before the lease, so that a stall in between makes the deadline early, never late. */
function validUntil(lease: JoinedLease): SharedInstant {
  const now = instantIn(0);
  return before(now, -lease.remainingMs);
}
