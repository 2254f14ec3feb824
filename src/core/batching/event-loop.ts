/**
 * Decides when a busy store's batch leaves: at the end of the iteration of the event loop, so that calls from
 * separate HTTP requests share it. `process.nextTick` would run after each of their callbacks.
 */
import type { EventLoop } from "../protocol/time.js";
import { realTime } from "../runtime/real-time.js";

let waiting = new Set<() => void>();
let hasBegun = false;
/** Both last until the current callback has returned. */
let isHurried = false;
let hasSentNow = false;

/** The iterations of this process's event loop. */
export const processEventLoop: EventLoop = { atEnd, afterCallback, hurry, sendNow };

function atEnd(send: () => void): void {
  add(send);
  if (hasBegun) return;
  hasBegun = true;
  realTime.setImmediate(end);
}

function afterCallback(send: () => void): void {
  add(send);
  realTime.nextTick(() => {
    if (!waiting.delete(send)) return;
    if (waiting.size === 0) process.off("exit", sendWaiting);
    send();
  });
}

function hurry(): void {
  if (isHurried) return;
  isHurried = true;
  realTime.nextTick(endCallback);
  // After a timer, ticks run before promises, and a store may await something before its operation joins a
  // batch.
  void Promise.resolve().then(() => realTime.nextTick(sendWaiting));
}

function sendNow(): void {
  hurry();
  // Otherwise releasing a thousand leases would take a thousand requests.
  if (hasSentNow || waiting.size === 0) return;
  hasSentNow = true;
  sendWaiting();
}

function endCallback(): void {
  isHurried = false;
  hasSentNow = false;
  sendWaiting();
}

function add(send: () => void): void {
  // `process.exit()` ends the iteration too, and a release that stayed behind would block its key until it
  // expires.
  if (waiting.size === 0) process.on("exit", sendWaiting);
  waiting.add(send);
}

function end(): void {
  hasBegun = false;
  sendWaiting();
}

function sendWaiting(): void {
  const due = waiting;
  waiting = new Set();
  process.off("exit", sendWaiting);
  for (const send of due) send();
}
