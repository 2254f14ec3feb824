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
import { printable } from "../../summary/text.js";

/** The size to assume if the terminal reports 0. */
const COLUMNS = 80;
const ROWS = 24;

// oxlint-disable-next-line no-control-regex -- colours are control sequences
const COLOUR_OR_CHARACTER = /(\x1b\[\d+m)|./gu;
/** Combining marks take no column. The emoji selector is the exception: it may widen the character before it. */
const ZERO_WIDTH = /(?!\ufe0f)[\p{Mn}\p{Me}]/u;
/** Emoji, and the wide and fullwidth blocks of Unicode's East Asian Width (UAX #11). */
const DOUBLE_WIDTH =
  /[\p{Emoji_Presentation}\u1100-\u115f\u2329\u232a\u2e80-\ua4cf\ua960-\ua97f\uac00-\ud7a3\uf900-\ufaff\ufe10-\ufe19\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{16fe0}-\u{1b2ff}\u{1f200}-\u{1f2ff}\u{20000}-\u{3ffff}]/u;
const STDIN = 0;
const STDOUT = 1;
const STDERR = 2;
const TRY_EVERY_MS = 5;
/** A message to stderr is dropped after a second, because blocking any longer could delay terminating the command. */
const MAX_MESSAGE_TRIES = 200;

type Colours = Readonly<
  Record<"bold" | "dim" | "good" | "active" | "doubtful" | "bad", (text: string) => string>
>;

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
  const text = `quorum-lock: ${printable(sentenceWithoutPasswords(line))}`;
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
    active: style(36, 39),
    doubtful: style(33, 39),
    bad: style(31, 39),
  };
}

export function canRedraw(): boolean {
  return isatty(STDOUT) && process.env["TERM"] !== "dumb";
}

/** The width of the terminal. Undefined if stdout is a pipe or a file. */
export function columnsOfStdout(): number | undefined {
  return isatty(STDOUT) ? process.stdout.columns || COLUMNS : undefined;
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
  const columns = Math.min(COLUMNS, columnsOfStdout() ?? COLUMNS);
  const lines = [indent + first];
  for (const word of words) {
    const longer = `${lines.at(-1) ?? ""} ${word}`;
    if (widthOf(longer) <= columns) lines[lines.length - 1] = longer;
    else lines.push(indent + word);
  }
  return lines.join("\n");
}

/** How many columns a printable text takes. Colours take none. */
export function widthOf(text: string): number {
  const plain = text.includes("\x1b") ? stripVTControlCharacters(text) : text;
  if (/^[ -~]*$/.test(plain)) return plain.length;

  let width = 0;
  for (const character of plain)
    width += ZERO_WIDTH.test(character) ? 0 : DOUBLE_WIDTH.test(character) ? 2 : 1;
  return width;
}

/** Removes the middle of a name that is too wide. Keys and pod names tend to differ only at the end. */
export function shortened(name: string, width: number): string {
  if (widthOf(name) <= width) return name;

  const fitting = (characters: readonly string[], room: number): readonly string[] =>
    characters.filter((character) => (room -= widthOf(character)) >= 0);
  const start = fitting(Array.from(name), Math.floor((width - 1) / 2)).join("");
  const end = fitting(Array.from(name).toReversed(), width - 1 - widthOf(start));
  return `${start}…${end.toReversed().join("")}`;
}

/** Truncates a line to the terminal's width. */
export function cut(line: string, width: number | undefined): string {
  const columns = width || COLUMNS;
  if (widthOf(line) <= columns) return line;
  let room = columns - 1;
  // Keep every colour code, because the last one resets the colour.
  const shown = line.replace(COLOUR_OR_CHARACTER, (part, colour?: string) =>
    colour !== undefined || (room -= widthOf(part)) >= 0 ? part : "",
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

/** Such as "2026-12-20T04:00:00Z, 12m ago". */
export function pastText(moment: Date): string {
  return `${moment.toISOString().replace(/\.\d+/, "")}, ${elapsedText(moment)} ago`;
}

/** The time since `moment`, such as "12m". It comes from another host's clock, so the result is clamped at zero. */
export function elapsedText(moment: Date): string {
  return formatMs(Math.max(0, Date.now() - moment.getTime()));
}
