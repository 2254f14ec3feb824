/**
 * npm runs a script through a shell, which may stay between npm and us, as dash does. SIGTERM to npm then
 * ends only that shell, and SIGHUP ends only npm. Either would leave the load running.
 */
import { readFileSync } from "node:fs";

export const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"];
const CHECK_EVERY_MS = 250;

/** Sends SIGTERM to this process once npm or its shell is gone, which shows as a change of parent. */
export function stopWithNpm() {
  if (process.env["npm_lifecycle_event"] !== "bench") return;

  const [parent, grandparent] = [process.ppid, parentOfShell()];
  setInterval(() => {
    if (process.ppid !== parent || parentOfShell() !== grandparent) process.kill(process.pid, "SIGTERM");
  }, CHECK_EVERY_MS).unref();
}

/** Undefined unless our parent is a shell. */
function parentOfShell() {
  try {
    return /^\d+ \(\w*sh\) \S (\d+)/.exec(readFileSync(`/proc/${process.ppid}/stat`, "latin1"))?.[1];
  } catch {
    // macOS has no /proc, but its shell replaces itself with the command.
    return undefined;
  }
}
