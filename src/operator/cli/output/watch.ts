/** `--watch`: polls, and shows changes until it is interrupted. */
import { setTimeout as delay } from "node:timers/promises";
import type { Arguments } from "../command-spec.js";
import { signalExitCode } from "../exit-codes.js";
import { toJson, type JsonFields } from "./json.js";
import { ENDING_SIGNALS } from "../signals.js";
import { cut } from "./layout.js";
import { canRedraw, print, writeStdout } from "./terminal.js";

/** The height to assume if the terminal reports 0. */
const ROWS = 24;
const POLL_INTERVAL_MS = 1_000;
/**
 * Unchanged output is repeated this often, because a process only notices a closed pipe (as after `grep -m1`) when
 * it writes.
 */
const REPRINT_INTERVAL_MS = 30_000;

export interface Watched<T> {
  readonly poll: () => Promise<T>;
  readonly fields: JsonFields<T>;
  readonly textOf: (seen: T) => string;
}

/** Resolves to the exit code. */
export async function watch<T extends object>(args: Arguments, watched: Watched<T>): Promise<number> {
  const stopped = new Promise<number>((resolve) => {
    for (const name of ENDING_SIGNALS) process.once(name, () => resolve(signalExitCode(name)));
  });

  const { poll, fields, textOf } = watched;
  const show = args.has("json")
    ? onChange(fields, (seen, at) => JSON.stringify({ at, ...toJson(seen, fields) }))
    : canRedraw()
      ? redraw((seen: T) => `${new Date().toTimeString().slice(0, 8)}, press Ctrl-C to stop\n${textOf(seen)}`)
      : onChange(fields, (seen, at) => `${at}\n${textOf(seen)}\n`);

  for (;;) {
    const startedAt = performance.now();
    const seen = await Promise.race([poll(), stopped]);
    if (typeof seen === "number") return seen;
    show(seen);
    // Sleeping at least as long as the poll took bounds the load on slow backends.
    const restMs = Math.max(POLL_INTERVAL_MS, performance.now() - startedAt);
    const code = await Promise.race([delay(restMs, undefined), stopped]);
    if (code !== undefined) return code;
  }
}

/** Returns a function that redraws its output in place. */
function redraw<T>(textOf: (seen: T) => string): (seen: T) => void {
  let height = 0;
  return (seen) => {
    const up = height === 0 ? "" : `\x1b[${height}A`;
    const { columns, rows } = process.stdout;
    // Moving the cursor up by the line count only works if no line has wrapped or scrolled away.
    const lines = textOf(seen)
      .split("\n")
      .slice(0, (rows || ROWS) - 1);
    height = lines.length;
    writeStdout(`${up}\x1b[J${lines.map((line) => `${cut(line, columns)}\n`).join("")}`);
  };
}

/** Returns a function that prints its argument if it has changed, or if nothing was printed for a while. */
export function onChange<T>(
  fields: JsonFields<T>,
  textOf: (seen: T, at: string) => string,
): (seen: T) => void {
  let before = "";
  let printedAt = 0;
  return (seen) => {
    const state = JSON.stringify(toJson(seen, fields), withoutTimes);
    if (state === before && performance.now() - printedAt < REPRINT_INTERVAL_MS) return;
    print(textOf(seen, new Date().toISOString()));
    before = state;
    printedAt = performance.now();
  };
}

/** Remaining times and error messages differ on every poll, so they don't count as changes. */
function withoutTimes(name: string, value: unknown): unknown {
  return name.endsWith("Ms") || name === "error" ? undefined : value;
}
