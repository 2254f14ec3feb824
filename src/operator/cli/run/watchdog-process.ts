/**
 * The watchdog process. If quorum-lock is killed or stopped, nothing renews the lock, and the command would
 * still be running when another host acquires it. So the watchdog terminates the command before the lease
 * expires.
 *
 * watchdog.ts starts it before the command, and sends the process group and the deadlines on stdin.
 */
import { writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { livingGroups, signalAll, terminateAll } from "./process-group.js";
import { earlier, instantIn, msUntil, type SharedInstant } from "./shared-clock.js";
import { ENDING_SIGNALS, LEADER_SIGNALS } from "../signals.js";
import type { Orders, WatchdogMessage } from "./watchdog.js";

/** Timers stop while the host is suspended, so the clocks are checked at least this often. */
const CHECK_INTERVAL_MS = 100;
/** SIGKILL is repeated, because the command may have forked in the meantime. */
const KILL_EVERY_MS = 10;
/** quorum-lock normally sends SIGTERM itself. If it is this late, it is presumed to be stopped. */
const MAX_LAG_MS = 200;
/** How long to wait after SIGKILL. A process that survives it belongs to another user, or is stuck in I/O. */
const GIVE_UP_AFTER_MS = 60_000;

/** The stderr of quorum-lock; see watchdog.ts. */
const STDERR = 3;

let orders: Orders | undefined;
/** The orders that a replacement falls back on if quorum-lock dies before sending any. */
let initialOrders = process.env["WATCHDOG_INITIAL_ORDERS"];
/** Set once the command is being terminated, whether by this process or by quorum-lock. */
let killAt: SharedInstant | undefined;
/** By the monotonic clock alone, because a killed process can't exit while the host is suspended. */
let giveUpAtMs: number | undefined;
let isAlone = false;
let timer: NodeJS.Timeout | undefined;

// A terminal or service manager may signal all processes at once, and the watchdog must be the last to exit.
for (const signal of [...ENDING_SIGNALS, ...LEADER_SIGNALS]) process.on(signal, () => undefined);
// A write fails if quorum-lock is gone. That is handled when stdin closes.
process.stdout.on("error", () => undefined);
createInterface({ input: process.stdin })
  .on("line", handleMessage)
  .on("error", goOnAlone)
  .on("close", goOnAlone);

function handleMessage(line: string): void {
  const message = JSON.parse(line) as WatchdogMessage;
  if (message === "stop") process.exit(0);
  initialOrders = undefined;
  orders = message;
  if (orders.terminated) killAt = earlier(killAt ?? orders.killAt, orders.killAt);
  process.stdout.write("acknowledged\n");
  check();
}

/** May be called twice, which only brings the next check forward. */
function goOnAlone(): void {
  isAlone = true;
  if (initialOrders === undefined) check();
  else handleMessage(initialOrders);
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

  if (killAt !== undefined && msUntil(killAt) <= 0) {
    signalAll(orders.group, "SIGKILL");
    // Not counted from `killAt`, which is long past if the host was suspended.
    giveUpAtMs ??= performance.now() + GIVE_UP_AFTER_MS;
  }
  if (killAt !== undefined) {
    const left = livingGroups(orders.group);
    if (left.length === 0) return leave(orders.exitMessage);
    if (performance.now() > (giveUpAtMs ?? Infinity)) {
      return leave(`process groups ${left.join(", ")} could not be killed`);
    }
  }
  timer = setTimeout(check, nextCheckMs(orders));
}

function nextCheckMs(current: Orders): number {
  const dueMs = killAt === undefined ? msUntil(current.terminateAt) + lagMs(current) : msUntil(killAt);
  if (dueMs > 0) return Math.min(CHECK_INTERVAL_MS, dueMs);
  // If SIGKILL has had no effect for a while, slow down to save CPU.
  return dueMs > -CHECK_INTERVAL_MS ? KILL_EVERY_MS : CHECK_INTERVAL_MS;
}

function lagMs({ graceMs }: Orders): number {
  return Math.min(MAX_LAG_MS, graceMs / 2);
}

/** Nothing may be signalled from here on, because the process ids may be reused. */
function leave(exitMessage: string): void {
  orders = undefined;
  // quorum-lock is still running, and will stop the watchdog itself.
  if (!isAlone) return;
  try {
    // Print last, because writing blocks if nobody reads the pipe.
    writeSync(STDERR, `quorum-lock: ${exitMessage}\n`);
  } catch {
    // Nobody reads stderr.
  }
  process.exit(0);
}
