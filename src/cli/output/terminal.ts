/**
 * The CLI's output. It writes to the file descriptors directly, because Node's streams switch a pipe to
 * non-blocking mode, and a command that shares the pipe could then fail with EAGAIN.
 */
import { formatMs } from "../../config/duration.js";
import { writeSync } from "node:fs";
import { isatty } from "node:tty";
import { stripVTControlCharacters } from "node:util";
import { sentenceWithoutPasswords } from "../../errors/secrets.js";
import { EXIT } from "../exit-codes.js";

/** The size to assume if the terminal reports 0. */
const COLUMNS = 80;
const ROWS = 24;
const MAX_CELL = 60;

// oxlint-disable-next-line no-control-regex -- colours are control sequences
const COLOUR_OR_CHARACTER = /(\x1b\[\d+m)|./g;
const STDIN = 0;
const STDOUT = 1;
const STDERR = 2;
const TRY_EVERY_MS = 5;
/** A message to stderr is dropped after a second, because blocking any longer could delay terminating the command. */
const MAX_MESSAGE_TRIES = 200;

type Colours = Readonly<Record<"bold" | "dim" | "good" | "doubtful" | "bad", (text: string) => string>>;

/** Prints to stdout, however slow the reader is. Exits if that fails, silently if the pipe was closed. */
export function print(text: string): void {
  const error = write(STDOUT, `${text}\n`, Infinity);
  if (error === undefined) return;
  // 128 + SIGPIPE
  if (error === "EPIPE") process.exit(141);
  printError(`cannot write the output (${error})`);
  process.exit(EXIT.internal.code);
}

export function printError(line: string): void {
  const text = `quorum-lock: ${sentenceWithoutPasswords(line)}`;
  // Logs and scripts get a single line. On a terminal it is wrapped, which would otherwise happen mid-word.
  write(STDERR, `${isatty(STDERR) ? wrapped(text) : text}\n`);
}

/** For routine messages. Under cron, any output would be mailed to the administrator. */
export function printErrorIfTerminal(line: string): void {
  if (isatty(STDERR)) printError(line);
}

/** Respects https://no-color.org. */
export function coloursOfStdout(): Colours {
  const coloured = canRedraw() && (process.env["NO_COLOR"] ?? "") === "";
  const style =
    (start: number, end: number) =>
    (text: string): string =>
      coloured ? `\x1b[${start}m${text}\x1b[${end}m` : text;
  return {
    bold: style(1, 22),
    dim: style(2, 22),
    good: style(32, 39),
    doubtful: style(33, 39),
    bad: style(31, 39),
  };
}

export function canRedraw(): boolean {
  return isatty(STDOUT) && process.env["TERM"] !== "dumb";
}

export function canAsk(): boolean {
  return isatty(STDIN) && isatty(STDERR);
}

export function writeStderr(text: string): void {
  write(STDERR, text);
}

/** Returns a function that redraws its output in place. */
export function redraw<T>(textOf: (seen: T) => string): (seen: T) => void {
  let height = 0;
  return (seen) => {
    const up = height === 0 ? "" : `\x1b[${height}A`;
    const { columns, rows } = process.stdout;
    // Moving the cursor up by the line count only works if no line has wrapped or scrolled away.
    const lines = textOf(seen)
      .split("\n")
      .slice(0, (rows || ROWS) - 1);
    height = lines.length;
    write(STDOUT, `${up}\x1b[J${lines.map((line) => `${cut(line, columns)}\n`).join("")}`);
  };
}

/** Breaks a text between words to fit a terminal. `indent` is put before every line. */
export function wrapped(text: string, indent = ""): string {
  const [first = "", ...words] = text.split(" ");
  const lines = [indent + first];
  for (const word of words) {
    const longer = `${lines.at(-1) ?? ""} ${word}`;
    if (stripVTControlCharacters(longer).length <= COLUMNS) lines[lines.length - 1] = longer;
    else lines.push(indent + word);
  }
  return lines.join("\n");
}

/** Aligned columns. Very long cells do not widen their column. */
export function table(rows: readonly (readonly string[])[]): string {
  const width = (column: number): number => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const line = (row: readonly string[]): string =>
    row
      .map((cell, i) => (i === row.length - 1 ? cell : cell.padEnd(Math.min(width(i), MAX_CELL))))
      .join("  ")
      .trimEnd();
  return rows.map(line).join("\n");
}

/** Truncates a line to the terminal's width. */
export function cut(line: string, width: number | undefined): string {
  const columns = width || COLUMNS;
  if (stripVTControlCharacters(line).length <= columns) return line;
  let room = columns - 1;
  // Keep every colour code, because the last one resets the colour.
  const shown = line.replace(COLOUR_OR_CHARACTER, (part, colour?: string) =>
    colour !== undefined || room-- > 0 ? part : "",
  );
  return `${shown}…`;
}

/** Writes the whole text, or returns the code of the error that stopped it. */
function write(fd: number, text: string, maxTries = MAX_MESSAGE_TRIES): string | undefined {
  let rest = Buffer.from(text);
  for (let tries = 0; rest.length > 0 && tries < maxTries; tries++) {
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

/** Shows a plain key as it is, and any other key quoted, with invisible and control characters escaped. */
export function keyText(key: string): string {
  if (/^[\p{L}\p{N}\p{P}\p{S}]+$/u.test(key) && !key.includes('"')) return key;
  return JSON.stringify(key).replace(
    /[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu,
    (odd) => `\\u{${odd.codePointAt(0)?.toString(16)}}`,
  );
}

/** Such as "2026-12-20T04:00:00Z, 12m ago". */
export function pastText(moment: Date): string {
  return `${moment.toISOString().replace(/\.\d+/, "")}, ${elapsedText(moment)} ago`;
}

/** The time since `moment`, such as "12m". It comes from another host's clock, so the result is clamped at zero. */
export function elapsedText(moment: Date): string {
  return formatMs(Math.max(0, Date.now() - moment.getTime()));
}
