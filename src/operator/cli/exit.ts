/** Ends this process, once its messages have been written. */
import { setTimeout as delay } from "node:timers/promises";
import { runInThisContext } from "node:vm";
import { signalExitCode, type Ending } from "./exit-codes.js";
import { output } from "./output/terminal.js";
import { signalled } from "./signals.js";

/** How long the reader of stderr may still take once this process has been asked to stop. */
const LAST_WRITE_MS = 1_000;

let stoppedBy: NodeJS.Signals | undefined;

/** Call this for a signal that asks this process to stop, so that {@link exit} doesn't wait for another. */
export function noteStop(signal: NodeJS.Signals): void {
  stoppedBy ??= signal;
}

/** Call this if the command has outlived that signal, and is now terminated for another reason. */
export function forgetStop(): void {
  stoppedBy = undefined;
}

/** Waits for the reader of stderr, however slow it is, unless a signal asks this process to stop. */
export async function exit(ending: Ending): Promise<never> {
  const impatient = output.queue && (await Promise.race([output.queue.written(), patienceEnds()]));
  // `process.exit` would wait for the thread whose write is blocked.
  if (impatient !== undefined) return endBy(impatient);
  return ending === "SIGINT" ? endBy(ending) : process.exit(ending);
}

async function patienceEnds(): Promise<NodeJS.Signals> {
  return delay(LAST_WRITE_MS, stoppedBy ?? (await signalled()));
}

function endBy(signal: NodeJS.Signals): never {
  process.removeAllListeners(signal);
  // A command that was killed may have left the terminal without echo, or a pipe non-blocking. Node's own
  // handler of SIGINT undoes that, as its exit does, before it ends the process. Our listener has replaced
  // that handler, and Node only installs it again after a script that SIGINT may interrupt.
  runInThisContext("", { breakOnSigint: true });
  process.kill(process.pid, signal);
  // The kernel drops a signal for which process 1 has no handler.
  return process.exit(signalExitCode(signal));
}
