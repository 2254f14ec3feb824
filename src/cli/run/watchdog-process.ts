/**
 * The watchdog: a process that ends the command of `quorum-lock run` in time if quorum-lock itself was killed
 * or stopped. `watchdog.ts` starts it before the command, and sends it the process group and the deadlines on
 * stdin.
 */
import { writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { livingGroups, signalAll, terminateAll } from "./process-group.js";
import { earlier, instantIn, msUntil, type SharedInstant } from "./shared-clock.js";
import { ENDING_SIGNALS, LEADER_SIGNALS } from "../signals.js";
import type { Orders, WatchdogMessage } from "./watchdog.js";

/** Timers stand still while the machine is suspended, so the clocks are checked at least this often. */
const SLICE_MS = 100;
/** Between two SIGKILLs, since new child processes may have been started. */
const KILL_EVERY_MS = 10;
/** Quorum-lock itself sends SIGTERM first. If it is this late, it does not run. */
const MAX_LAG_MS = 200;
/** After SIGKILL. A process that is left belongs to another user, or waits for a dead disk. */
const GIVE_UP_AFTER_MS = 60_000;

/** The stderr of quorum-lock; see watchdog.ts. */
const STDERR = 3;

let orders: Orders | undefined;
/** Set while the command is being ended, by this process or by quorum-lock. */
let killAt: SharedInstant | undefined;
let isAlone = false;
let timer: NodeJS.Timeout | undefined;

// A terminal or service manager may signal all processes at once. The watchdog must end last.
for (const signal of [...ENDING_SIGNALS, ...LEADER_SIGNALS]) process.on(signal, () => undefined);
// Quorum-lock is gone. The end of stdin reports that.
process.stdout.on("error", () => undefined);
createInterface({ input: process.stdin }).on("line", follow).on("error", goOnAlone).on("close", goOnAlone);

function follow(line: string): void {
  const message = JSON.parse(line) as WatchdogMessage;
  if (message === "stop") process.exit(0);
  orders = message;
  if (orders.terminated) killAt = earlier(killAt ?? orders.killAt, orders.killAt);
  process.stdout.write("acknowledged\n");
  check();
}

function goOnAlone(): void {
  if (isAlone) return;
  isAlone = true;
  check();
}

/** Sends the signals that are due, and sets the timer for the next ones. */
function check(): void {
  clearTimeout(timer);
  if (orders === undefined) {
    // The command was not started, and will not be.
    if (isAlone) process.exit(0);
    return;
  }
  if (killAt === undefined && (isAlone || msUntil(orders.terminateAt) <= -lagMs(orders))) {
    killAt = earlier(orders.killAt, instantIn(orders.graceMs));
    process.stdout.write("ending\n");
    terminateAll(orders.group);
  }
  if (killAt !== undefined && msUntil(killAt) <= 0) signalAll(orders.group, "SIGKILL");
  if (killAt !== undefined) {
    const left = livingGroups(orders.group);
    if (left.length === 0) return leave(orders.note);
    if (msUntil(killAt) < -GIVE_UP_AFTER_MS) {
      return leave(`process groups ${left.join(", ")} could not be ended`);
    }
  }
  timer = setTimeout(check, nextCheckMs(orders));
}

function nextCheckMs(current: Orders): number {
  const dueMs = killAt === undefined ? msUntil(current.terminateAt) + lagMs(current) : msUntil(killAt);
  if (dueMs > 0) return Math.min(SLICE_MS, dueMs);
  // If SIGKILL has not helped for a while, save the processor.
  return dueMs > -SLICE_MS ? KILL_EVERY_MS : SLICE_MS;
}

function lagMs({ graceMs }: Orders): number {
  return Math.min(MAX_LAG_MS, graceMs / 2);
}

/** From here on nothing may be signalled, since the process ids may be reused. */
function leave(note: string): void {
  orders = undefined;
  // Quorum-lock still runs, and stops the watchdog.
  if (!isAlone) return;
  try {
    // Last, since it blocks if nobody reads that pipe.
    writeSync(STDERR, `quorum-lock: ${note}\n`);
  } catch {
    // Nobody reads stderr.
  }
  process.exit(0);
}
