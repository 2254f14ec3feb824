import { once } from "node:events";
import { createInterface } from "node:readline";
import { CommandLineError, EXIT } from "./exit-codes.js";
import type { Arguments } from "./command-spec.js";
import { usage } from "./parse-arguments.js";
import { canAsk, writeStderr } from "./output/terminal.js";

const ANSWER_WITHIN_MS = 300_000;

/** Asks before a change, unless `--yes` was given. Throws a {@link CommandLineError} without a yes. */
export async function confirm(command: string, args: Arguments, question: string): Promise<void> {
  if (args.has("yes")) return;
  if (!canAsk()) {
    throw usage(command, `${command} asks first, and there is no terminal to ask on: add --yes to go ahead`);
  }
  writeStderr(`${question} [y/N] `);
  const answer = await line();
  if (answer === undefined) writeStderr("\n");
  if (!/^y(es)?$/i.test(answer?.trim() ?? "")) {
    throw new CommandLineError(EXIT.problem, "not confirmed, nothing was changed; answer y, or add --yes");
  }
}

/** One line of input; undefined at its end, or after a time limit. */
async function line(): Promise<string | undefined> {
  const reader = createInterface({ input: process.stdin, signal: AbortSignal.timeout(ANSWER_WITHIN_MS) });
  const [text] = (await Promise.race([once(reader, "line"), once(reader, "close")])) as [string?];
  reader.close();
  return text;
}
