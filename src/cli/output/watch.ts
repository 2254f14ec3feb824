/** `--watch`: looks again and again, and shows what changes until a signal ends it. */
import { setTimeout as delay } from "node:timers/promises";
import type { Arguments } from "../command-spec.js";
import { signalExitCode } from "../exit-codes.js";
import { toJson, type JsonFields } from "./json.js";
import { ENDING_SIGNALS } from "../signals.js";
import { canRedraw, print, redraw } from "./terminal.js";

const PAUSE_MS = 1_000;
/** A program notices only when it writes that nobody reads its pipe any more, as behind `grep -m1`. */
const RETRY_DELAY_MS = 30_000;

export interface Watched<T> {
  readonly look: () => Promise<T>;
  readonly fields: JsonFields<T>;
  readonly textOf: (seen: T) => string;
}

/** Resolves to the exit code. */
export async function watch<T extends object>(args: Arguments, watched: Watched<T>): Promise<number> {
  const stopped = new Promise<number>((resolve) => {
    for (const name of ENDING_SIGNALS) process.once(name, () => resolve(signalExitCode(name)));
  });
  const { look, fields, textOf } = watched;
  const show = args.has("json")
    ? onChange(fields, (seen, at) => JSON.stringify({ at, ...toJson(seen, fields) }))
    : canRedraw()
      ? redraw((seen: T) => `${new Date().toTimeString().slice(0, 8)}, Ctrl-C ends it\n${textOf(seen)}`)
      : onChange(fields, (seen, at) => `${at}\n${textOf(seen)}\n`);
  for (;;) {
    const startedAt = performance.now();
    const seen = await Promise.race([look(), stopped]);
    if (typeof seen === "number") return seen;
    show(seen);
    // Bounds the load on the servers, however long a look takes.
    const restMs = Math.max(PAUSE_MS, performance.now() - startedAt);
    const code = await Promise.race([delay(restMs, undefined), stopped]);
    if (code !== undefined) return code;
  }
}

/** Prints what was seen if it has changed, and now and then. */
export function onChange<T>(
  fields: JsonFields<T>,
  textOf: (seen: T, at: string) => string,
): (seen: T) => void {
  let before = "";
  let printedAt = 0;
  return (seen) => {
    const state = JSON.stringify(toJson(seen, fields), withoutTimes);
    if (state === before && performance.now() - printedAt < RETRY_DELAY_MS) return;
    print(textOf(seen, new Date().toISOString()));
    before = state;
    printedAt = performance.now();
  };
}

/** Remaining times, and the messages of faults, differ at every look. */
function withoutTimes(name: string, value: unknown): unknown {
  return name.endsWith("Ms") || name === "error" ? undefined : value;
}
