/**
 * Moves the output of `run` off the event loop. Suppose the command has filled a pipe that nobody reads. A
 * synchronous warning would then stop the renewals, and the command would be killed.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { LineQueue } from "../output/line-queue.js";
import { output, printError } from "../output/terminal.js";
import { helperEnvironment } from "./helper-environment.js";
import { writeLines } from "./write-lines.js";

const STDERR = 2;
const PROGRAM = fileURLToPath(new URL("./stderr-process.js", import.meta.url));

export function queueStderr(): void {
  const writeHere = (lines: readonly string[]): Promise<void> => writeLines(STDERR, lines);
  output.queue = new LineQueue({
    write: process.pid === 1 ? (lines) => writeInChild(lines).catch(() => writeHere(lines)) : writeHere,
    onDropped: (count) =>
      printError(`${count} messages were dropped here, because stderr was not being read`),
  });
}

/**
 * Node can't exit while one of its threads is blocked in a write. Any other process can end by a signal
 * instead, but process 1 can't. So it leaves the write to a child, which the kernel kills when it exits.
 * Rejects if no process can be started.
 */
async function writeInChild(lines: readonly string[]): Promise<void> {
  const child = spawn(process.execPath, [PROGRAM], {
    // As for the watchdog: Ctrl-C must not reach it, and it must not reset the terminal.
    detached: true,
    stdio: ["pipe", "ignore", "ignore", STDERR],
    env: helperEnvironment(process.env),
  });
  // If the child is killed, its exit follows.
  child.stdin?.on("error", () => undefined).end(lines.join(""));
  await once(child, "exit");
}
