/**
 * The gate of a command where no shell will do. gate.ts starts it as `node relay.js COMMAND [ARG…]`. It reads
 * the environment from descriptor 3, runs the command in its own process group, and ends with the same exit
 * code.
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

// They go to the whole group, and so to the command, too. The relay must outlive it.
for (const signal of ENDING_SIGNALS) process.on(signal, () => undefined);
// They come to the relay only.
for (const signal of LEADER_SIGNALS) process.on(signal, () => command.kill(signal));
const command = spawn(name, args, { stdio: "inherit", env: JSON.parse(word) as NodeJS.ProcessEnv });
command.on("error", (error: NodeJS.ErrnoException) => {
  // A signal that could not be sent is an error here, too.
  if (command.pid !== undefined) return;
  console.error(`quorum-lock: the command cannot be started: ${error.message}`);
  process.exit(error.code === "ENOENT" ? EXIT.notFound.code : EXIT.cannotExecute.code);
});
command.on("exit", (code, signal) => {
  if (signal === null) process.exit(code ?? 0);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
  // If the signal does not end Node.
  setTimeout(() => process.exit(signalExitCode(signal)), 100);
});
