/**
 * Decides whether this copy of the package keeps its process alive. Its sockets and background timers never
 * do, since they outlive the work that needs them. See "An idle locker lets its process exit" in
 * docs/internals/decisions.md.
 */
import { outsideCaller } from "./async-context.js";
import type { Refs } from "../protocol/time.js";
import { realTime } from "./real-time.js";

/** The timer is kept for this long, so that a reference usually costs no more than setting a flag. */
const TIMER_MS = 10_000;

let count = 0;
/** In a Cloudflare Worker with an older compatibility date, a timer is a number. */
let timer: Partial<NodeJS.Timeout> | undefined;

/** One timer keeps the process alive while there is any reference. */
export const processRefs: Refs = {
  ref(): void {
    if (count++ > 0) return;
    if (timer === undefined) startTimer();
    else timer.ref?.();
  },
  unref(): void {
    if (--count === 0) timer?.unref?.();
  },
  areAlone(): boolean {
    // Node lists a terminal or a pipe that the process writes to, although it doesn't delay the exit.
    const outputs = [process.stdout, process.stderr].filter((stream) => "ref" in stream).length;
    const resources = process.getActiveResourcesInfo?.() ?? [];
    const others = resources.filter((kind) => kind !== "TTYWrap" && kind !== "PipeWrap");
    return others.join() === "Timeout" && resources.length - others.length <= outputs;
  },
};

function startTimer(): void {
  const onEnd = (): void => {
    timer = undefined;
    if (count > 0) startTimer();
  };
  timer = outsideCaller(() => realTime.setTimeout(onEnd, TIMER_MS));
}

/**
 * True if neither a timer nor a server keeps the process alive. No call is pending then, and no lease is
 * held. False if the runtime can't tell.
 */
export function mayBeAboutToExit(): boolean {
  // Some runtimes always return an empty list, which this timer reveals.
  const probe = realTime.setTimeout(() => undefined, TIMER_MS);
  const resources = process.getActiveResourcesInfo?.() ?? [];
  realTime.clearTimeout(probe);
  return resources.filter((kind) => kind === "Timeout" || kind === "TCPServerWrap").length === 1;
}
