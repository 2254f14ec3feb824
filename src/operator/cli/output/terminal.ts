/**
 * The CLI's output. It writes to the file descriptors directly, because Node's streams switch a pipe to
 * non-blocking mode, and a command that shares the pipe could then fail with EAGAIN.
 */
import { writeSync } from "node:fs";
import { Writable } from "node:stream";
import { isatty } from "node:tty";
import styles, { type CSPair } from "ansi-styles";
import { Help } from "commander";
import { escapeUnseen } from "../../../core/errors/escape.js";
import { sentenceWithoutPasswords } from "../../../core/errors/secrets.js";
import { formatMs } from "../../../core/errors/format.js";
import type { Logger } from "../../../core/options/locker.js";
import { EXIT } from "../exit-codes.js";
import type { LineQueue } from "./line-queue.js";
import { printable } from "../../diagnosis/text.js";

/** The width to assume if the terminal reports 0. */
const COLUMNS = 80;

const STDIN = 0;
const STDOUT = 1;
const STDERR = 2;
const TRY_EVERY_MS = 5;

/** The codes that begin and end the styles of {@link coloursOfStdout}. */
// oxlint-disable-next-line no-control-regex -- what colours are made of
const COLOUR = /(\u001b\[(?:1|2|22|31|32|33|36|39)m)/;

type Colours = Readonly<
  Record<"bold" | "dim" | "good" | "active" | "doubtful" | "bad", (text: string) => string>
>;

/** Prints to stdout, however slow the reader is. Exits if that fails, silently if the pipe was closed. */
export function print(text: string): void {
  const error = write(STDOUT, `${text}\n`);
  if (error === undefined) return;
  // 128 + SIGPIPE
  if (error === "EPIPE") process.exit(141);
  printError(`cannot write the output (${error})`, "error");
  process.exit(EXIT.internal.code);
}

/** `--json` prints the reports of the library, so their types are its documentation. */
export function printJson(report: object): void {
  print(JSON.stringify(report, undefined, 2));
}

interface Output {
  /** The log of `--log-level`. It takes all messages too, so that stderr has only JSON lines. */
  log?: Logger;
  /** Takes everything for stderr, if the command must never wait for a reader. */
  queue?: LineQueue;
}

export const output: Output = {};

/** `level` and `fields` only show in a log. */
export function printError(
  line: string,
  level: "info" | "warn" | "error" = "warn",
  fields: object = {},
): void {
  const message = printable(sentenceWithoutPasswords(line));
  if (output.log !== undefined) return output.log[level](fields, message);

  const text = `quorum-lock: ${message}`;
  // Logs and scripts get a single line. On a terminal it is wrapped, which would otherwise happen mid-word.
  // Commander is loaded anyway, unlike the libraries of `layout.ts`.
  writeStderr(`${isatty(STDERR) ? new Help().boxWrap(text, proseColumns()) : text}\n`);
}

/** For routine messages. Under cron, any output would be mailed to the administrator. */
export function printErrorIfTerminal(line: string, fields: object = {}): void {
  if (output.log !== undefined || isatty(STDERR)) printError(line, "info", fields);
}

/** For a warning of the locker, which has already written it to the log if there is one. */
export function printWarning({ message }: { readonly message: string }): void {
  if (output.log === undefined) printError(message);
}

/** Respects https://no-color.org. */
export function coloursOfStdout(): Colours {
  const coloured = isColoured();
  const style =
    ({ open, close }: CSPair) =>
    (text: string): string =>
      coloured ? open + text + close : text;
  return {
    bold: style(styles.bold),
    dim: style(styles.dim),
    good: style(styles.green),
    active: style(styles.cyan),
    doubtful: style(styles.yellow),
    bad: style(styles.red),
  };
}

function isColoured(): boolean {
  return isTerminal() && (process.env["NO_COLOR"] ?? "") === "";
}

export function isTerminal(): boolean {
  return isatty(STDOUT) && process.env["TERM"] !== "dumb";
}

/** The width of the terminal. Undefined if stdout is a pipe or a file. */
export function columnsOfStdout(): number | undefined {
  return isatty(STDOUT) ? process.stdout.columns || COLUMNS : undefined;
}

/** The width at which sentences are wrapped. */
export function proseColumns(): number {
  return Math.min(COLUMNS, columnsOfStdout() ?? COLUMNS);
}

export function canAsk(): boolean {
  return isatty(STDIN) && isatty(STDERR);
}

export function writeStderr(text: string): void {
  if (output.queue === undefined) write(STDERR, text);
  else output.queue.push(harmless(text));
}

/**
 * Sends whatever is written to `process.stderr` through {@link writeStderr}. Drivers only need to look at
 * Node's own stream to make the pipe non-blocking, and Node doesn't undo that if we end by a signal.
 */
export function replaceStderrStream(): void {
  const stream = new Writable({
    write(bytes: Buffer, _, done): void {
      writeStderr(bytes.toString());
      done();
    },
  });
  Object.defineProperty(process, "stderr", {
    value: Object.assign(stream, { fd: STDERR, isTTY: isatty(STDERR) }),
  });
}

/** Writes the whole text, or returns the code of the error that stopped it. */
function write(fd: number, text: string): string | undefined {
  let rest = Buffer.from(harmless(text));
  while (rest.length > 0) {
    try {
      rest = rest.subarray(writeSync(fd, rest));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "EAGAIN") return code;
      // Another process made the pipe non-blocking, and its reader is slow.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TRY_EVERY_MS);
    }
  }
  return undefined;
}

/**
 * Escapes all control and direction characters except our own colours. It covers JSON and the log too, since
 * `JSON.stringify` leaves most of them as they are.
 */
function harmless(text: string): string {
  if (!isColoured()) return escapeUnseen(text);
  return text
    .split(COLOUR)
    .map((part) => (COLOUR.test(part) ? part : escapeUnseen(part)))
    .join("");
}

/** Such as "2026-12-20T04:00:00Z, 12m ago". */
export function pastText(moment: Date): string {
  return `${moment.toISOString().replace(/\.\d+/, "")}, ${elapsedText(moment)} ago`;
}

/**
 * The time since `moment`, such as "12m". It comes from another host's clock, so the result is clamped at
 * zero.
 */
export function elapsedText(moment: Date): string {
  return formatMs(Math.max(0, Date.now() - moment.getTime()));
}
