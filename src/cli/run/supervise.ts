/**
 * Supervises the command of `quorum-lock run`: it passes signals on, and ends all processes of the command
 * before the lease ends or the lock is released. The watchdog does the same if quorum-lock itself fails.
 */
import { NoQuorumError, formatValue, type LossReason, type VoteReport } from "../../errors/errors.js";
import type { Locker } from "../../api/locker.js";
import type { MultiLease } from "../../recipes/several-keys.js";
import { formatMs } from "../../config/duration.js";
import { endingInstants, type EndingInstants, type EndingTimes } from "./kill-deadlines.js";
import type { GatedCommand } from "./gate.js";
import { groupOf, livingGroups, send, signalAll, signalGroup, terminateAll } from "./process-group.js";
import { before, earlier, instantIn, msUntil, type SharedInstant } from "./shared-clock.js";
import { LEADER_SIGNALS, PAUSE_REFUSED, PAUSE_SIGNAL } from "../signals.js";
import { printError } from "../output/terminal.js";
import type { Watchdog, WatchdogEvents } from "./watchdog.js";

export interface Supervised {
  readonly locker: Locker;
  readonly lease: MultiLease;
  readonly command: GatedCommand;
  readonly watchdog: Watchdog;
  readonly times: EndingTimes;
  readonly ttlMs: number;
  /** How long the command may run; undefined for no limit. */
  readonly timeoutMs: number | undefined;
}

/**
 * The reason for ending a command. "lock": the lock is being lost. "leftovers": the command has ended, but
 * its child processes have not. "interrupted": a second Ctrl-C. "watchdog": no watchdog can be kept running.
 * "timeout": the command has exceeded `--timeout`.
 */
export type EndingCause = "lock" | "leftovers" | "interrupted" | "watchdog" | "timeout";

export interface Outcome {
  /** The command's own; undefined if even SIGKILL did not end it. */
  readonly exitCode: number | undefined;
  readonly cause: EndingCause | undefined;
  /** If a process is left, the lock must not be released. */
  readonly allGone: boolean;
}

/** Timers stand still while the machine is suspended, so the clocks are checked at least this often. */
const SLICE_MS = 100;
const RECHECK_DELAY_MS = 20;
/** Time for child processes to end by themselves, such as a `tee` that writes the end of a log. */
const LINGER_MS = 250;
/** After SIGKILL. A process that is left belongs to another user, or waits for a dead disk. */
const GIVE_UP_AFTER_MS = 5_000;
/** Two Ctrl-C within this time kill the command. A longer grace extends it. */
const IMPATIENCE_MS = 2_000;
/** Programs such as npx pass on a Ctrl-C that the terminal has sent to quorum-lock, too. */
const SAME_CTRL_C_MS = 200;

/** Starts the command once the watchdog is ready, and supervises it until all its processes are gone. */
export class Supervisor implements WatchdogEvents {
  readonly outcome: Promise<Outcome>;
  readonly #parts: Supervised;
  readonly #group: ReturnType<typeof groupOf>;
  readonly #stopListening: readonly (() => void)[];
  #finish: (outcome: Outcome) => void = () => undefined;
  #deadline: EndingInstants;
  #ending: { readonly cause: EndingCause; readonly killAt: SharedInstant } | undefined;
  #exitCode: number | undefined;
  #timeoutAt: SharedInstant | undefined;
  #lingerUntil: SharedInstant | undefined;
  #interruptedAt: SharedInstant | undefined;
  #lost: LossReason | undefined;
  /** The last extension that failed; undefined after one that succeeded. */
  #failed: { readonly key: string; readonly votes: readonly VoteReport[] } | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isOver = false;

  constructor(parts: Supervised) {
    const { locker, lease, command, watchdog, times } = parts;
    this.#parts = parts;
    this.#group = groupOf(command.pid);
    this.#deadline = endingInstants(validUntil(lease), times);
    this.outcome = new Promise((resolve) => (this.#finish = resolve));
    this.#stopListening = [
      locker.on("extended", () => {
        this.#failed = undefined;
        this.#deadline = endingInstants(validUntil(lease), times);
        this.#instruct();
      }),
      locker.on("atRisk", (event) => (this.#failed = event)),
      locker.on("lost", ({ reason }) => {
        this.#lost = reason;
        this.#check();
      }),
    ];
    void command.ended.then((exitCode) => {
      this.#exitCode = exitCode;
      this.#lingerUntil = instantIn(LINGER_MS);
      this.#check();
    });
    watchdog.reportTo(this);
    this.#check();
    this.#instruct();
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#isOver) return;
    if (signal === PAUSE_SIGNAL) return printError(PAUSE_REFUSED);
    if (signal === "SIGINT") {
      const patienceMs = Math.max(IMPATIENCE_MS, this.#parts.times.graceMs);
      const sinceMs = this.#interruptedAt === undefined ? Infinity : -msUntil(this.#interruptedAt);
      if (sinceMs < SAME_CTRL_C_MS) return;
      if (this.#ending !== undefined || sinceMs < patienceMs) return this.#kill();
    }
    if (!LEADER_SIGNALS.includes(signal)) signalGroup(this.#group, signal);
    else if (this.#exitCode === undefined) send(this.#group.id, signal);
    // Last, since the search for the group takes long on a busy machine. The same Ctrl-C may wait meanwhile.
    if (signal === "SIGINT") this.#interruptedAt = instantIn(0);
  }

  watchdogIsReady(): void {
    if (this.#ending !== undefined || this.#exitCode !== undefined) return;
    const { command, timeoutMs } = this.#parts;
    if (timeoutMs !== undefined) this.#timeoutAt ??= instantIn(timeoutMs);
    command.open();
  }

  watchdogIsEnding(): void {
    if (this.#ending === undefined && !this.#isOver) this.#beginEnding("lock", "watchdog");
  }

  watchdogIsLost(): void {
    if (this.#ending === undefined && !this.#isOver) this.#beginEnding("watchdog");
    this.#check();
  }

  #instruct(): void {
    const { watchdog, lease, times, ttlMs } = this.#parts;
    watchdog.order({
      ...this.#deadline,
      ...(this.#ending === undefined ? {} : { killAt: this.#ending.killAt }),
      group: this.#group,
      graceMs: times.graceMs,
      terminated: this.#ending !== undefined,
      note:
        `quorum-lock itself was killed; its watchdog has ended the command. Nobody has released the lock: key ` +
        `${keysText(lease.keys)} stays locked until its TTL of ${formatMs(ttlMs)} has passed`,
    });
  }

  /** Sends the signals that are due, and sets the timer for the next ones. */
  #check(): void {
    clearTimeout(this.#timer);
    if (this.#isOver) return;
    if (this.#ending === undefined) {
      const isLingering = this.#lingerUntil === undefined || msUntil(this.#lingerUntil) > 0;
      if (this.#lost !== undefined || msUntil(this.#deadline.terminateAt) <= 0) this.#beginEnding("lock");
      else if (this.#hasTimedOut()) this.#beginEnding("timeout");
      else if (!isLingering && this.#isLeft()) this.#beginEnding("leftovers");
    }
    const killAt = this.#ending?.killAt;
    if (killAt !== undefined && msUntil(killAt) <= 0) signalAll(this.#group, "SIGKILL");
    if (!this.#isLeft()) return this.#leave(true);
    if (killAt !== undefined && msUntil(killAt) < -GIVE_UP_AFTER_MS) return this.#leave(false);
    const dueMs = msUntil(killAt ?? this.#deadline.terminateAt);
    // After SIGKILL or the end of the command, only other processes are left to check.
    const sliceMs = this.#exitCode !== undefined || dueMs <= 0 ? RECHECK_DELAY_MS : SLICE_MS;
    // setImmediate, so that a message of the watchdog is read first: it may have sent SIGTERM already.
    const checkAgain = (): void => void setImmediate(() => this.#check());
    this.#timer = setTimeout(checkAgain, dueMs > 0 ? Math.min(sliceMs, dueMs) : sliceMs);
  }

  #hasTimedOut(): boolean {
    return this.#exitCode === undefined && this.#timeoutAt !== undefined && msUntil(this.#timeoutAt) <= 0;
  }

  /** No search for processes is needed while the command itself runs. */
  #isLeft(): boolean {
    return this.#exitCode === undefined || livingGroups(this.#group).length > 0;
  }

  /** Sends SIGTERM, unless the watchdog has done so. `#check` sends SIGKILL later. */
  #beginEnding(cause: EndingCause, askedBy: "us" | "watchdog" = "us"): void {
    const killAt = earlier(instantIn(this.#parts.times.graceMs), this.#deadline.killAt);
    this.#ending = { cause, killAt };
    if (askedBy === "us") terminateAll(this.#group);
    this.#instruct();
    // Last, since it blocks if nobody reads stderr.
    printError(this.#endingText(cause));
  }

  #kill(): void {
    const isFirst = this.#ending === undefined;
    this.#ending = { cause: this.#ending?.cause ?? "interrupted", killAt: instantIn(0) };
    this.#instruct();
    this.#check();
    if (isFirst) printError(this.#endingText("interrupted"));
  }

  #leave(allGone: boolean): void {
    this.#isOver = true;
    for (const stop of this.#stopListening) stop();
    this.#finish({ exitCode: this.#exitCode, cause: this.#ending?.cause, allGone });
  }

  #endingText(cause: EndingCause): string {
    const how = `SIGTERM now, SIGKILL within ${formatMs(this.#parts.times.graceMs)}`;
    switch (cause) {
      case "lock":
        return `${this.#lossText()}; ending the command before another process can get the lock: ${how}`;
      case "leftovers":
        return `the command has ended, but processes that it started have not; ending them before the lock is released: ${how}`;
      case "timeout":
        return `the command has timed out after ${formatMs(this.#parts.timeoutMs ?? 0)}; ending it: ${how}`;
      case "interrupted":
        return "interrupted again; killing the command";
      case "watchdog":
        return `the watchdog cannot be kept running, and the command must not run without it; ending the command: ${how}`;
    }
  }

  #lossText(): string {
    const keys = keysText(this.#parts.lease.keys);
    if (this.#lost === "revoked") {
      return `lock ${keys} was taken away: most backends deny it (released by force, evicted or deleted)`;
    }
    if (this.#failed !== undefined) {
      const { key, votes } = this.#failed;
      return new NoQuorumError({ key, votes, attempts: 1, waitedMs: 0, retryAfterMs: undefined }).message;
    }
    return (
      `lock ${keys} could not be renewed in time: quorum-lock did not run (stopped, suspended, or a machine ` +
      `too busy)`
    );
  }
}

export function keysText(keys: readonly string[]): string {
  return keys.map(formatValue).join(" and ");
}

/** The clocks are read first, so that a stall makes the result early, not late. */
function validUntil(lease: MultiLease): SharedInstant {
  const now = instantIn(0);
  return before(now, -lease.remainingMs);
}
