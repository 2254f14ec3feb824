/**
 * Replaces the shell as a command's gate. gate.ts starts it as `node relay.js COMMAND [ARG…]`. It reads the
 * environment from descriptor 3, runs the command in the same process group, and exits with the command's code.
 */
import { spawn } from "node:child_process";
import { createReadStream } from "node:fs";
import { text } from "node:stream/consumers";
import { EXIT, signalExitCode } from "../exit-codes.js";
import { ENDING_SIGNALS, LEADER_SIGNALS } from "../signals.js";

const GATE = 3;

const [, , name = "", ...args] = process.argv;
const word = await text(createReadStream("", { fd: GATE }));
// Quorum-lock died before it opened the gate.
if (!word.endsWith("\n")) process.exit(0);

// These signals go to the whole group, so the command gets them directly. The relay must outlive it.
for (const signal of ENDING_SIGNALS) process.on(signal, () => undefined);
// These signals are sent only to the relay, so it forwards them.
for (const signal of LEADER_SIGNALS) process.on(signal, () => command.kill(signal));
const command = spawn(name, args, { stdio: "inherit", env: JSON.parse(word) as NodeJS.ProcessEnv });
command.on("error", (error: NodeJS.ErrnoException) => {
  // A failure to send a signal also emits "error". Only a failed spawn matters here.
  if (command.pid !== undefined) return;
  console.error(`quorum-lock: cannot start the command: ${error.message}`);
  process.exit(error.code === "ENOENT" ? EXIT.notFound.code : EXIT.cannotExecute.code);
});
command.on("exit", (code, signal) => {
  if (signal === null) process.exit(code ?? 0);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
  // In case the signal doesn't terminate Node.
  setTimeout(() => process.exit(signalExitCode(signal)), 100);
});
