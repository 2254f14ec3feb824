/**
 * Replaces the shell as a command's gate. gate.ts starts it as `node relay.js COMMAND [ARG…]`. It reads the
 * environment from descriptor 3, runs the command in the same process group, and exits with the command's
 * code.
 *
 * Each further line names a signal for the command alone. The relay can't simply forward the SIGTERM that it
 * gets itself: after a lost lock the whole group gets one, and the second would kill a command that is
 * cleaning up after the first.
 */
import { spawn } from "node:child_process";
import { Socket } from "node:net";
import { EXIT, signalExitCode } from "../exit-codes.js";
import { hideArguments } from "../hide-arguments.js";
import { ENDING_SIGNALS, LEADER_SIGNALS } from "../signals.js";

const GATE = 3;

void relay();

async function relay(): Promise<void> {
  const [, , name = "", ...args] = process.argv;
  hideArguments([name, ...args]);
  const lines = linesOf(new Socket({ fd: GATE, writable: false }));
  const word = await lines.next();
  // Quorum-lock died before it opened the gate.
  if (word.done === true) process.exit(0);

  // If these go to the whole group, the command gets them directly. The relay must outlive it.
  for (const signal of [...ENDING_SIGNALS, ...LEADER_SIGNALS]) process.on(signal, () => undefined);
  const command = spawn(name, args, { stdio: "inherit", env: JSON.parse(word.value) as NodeJS.ProcessEnv });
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
  for await (const signal of lines) command.kill(signal as NodeJS.Signals);
}

/** Unlike `readline`, it drops an unfinished last line, which quorum-lock was writing when it died. */
async function* linesOf(gate: Socket): AsyncGenerator<string, void> {
  let rest = "";
  for await (const chunk of gate.setEncoding("utf8")) {
    const parts = `${rest}${chunk as string}`.split("\n");
    rest = parts.pop() ?? "";
    yield* parts;
  }
}
