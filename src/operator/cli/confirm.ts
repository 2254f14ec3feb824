import { once } from "node:events";
import { createInterface } from "node:readline";
import { usage, type Arguments } from "./arguments.js";
import { CommandLineError, EXIT } from "./exit-codes.js";
import { canAsk, writeStderr } from "./output/terminal.js";

const ANSWER_WITHIN_MS = 300_000;

/**
 * Asks for confirmation, unless `--yes` was given. Throws a {@link CommandLineError} if the user declines.
 */
export async function confirm(command: string, args: Arguments, question: string): Promise<void> {
  if (args.has("yes")) return;
  if (!canAsk()) {
    // Print the warning before suggesting --yes. It is everything but the last line of the question.
    writeStderr(question.slice(0, question.lastIndexOf("\n") + 1));
    throw usage(command, `${command} needs confirmation, but there is no terminal: add --yes to proceed`);
  }

  writeStderr(`${question} [y/N] `);
  const answer = await line();
  if (answer === undefined) writeStderr("\n");
  if (!/^y(es)?$/i.test(answer?.trim() ?? "")) {
    throw new CommandLineError(EXIT.problem, "nothing was changed. To confirm, answer y or add --yes");
  }
}

/** Reads one line. Resolves to undefined at the end of input, or after a timeout. */
async function line(): Promise<string | undefined> {
  const reader = createInterface({ input: process.stdin, signal: AbortSignal.timeout(ANSWER_WITHIN_MS) });
  const [text] = (await Promise.race([once(reader, "line"), once(reader, "close")])) as [string?];
  reader.close();
  return text;
}
