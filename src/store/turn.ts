/**
 * Decides when a busy store's batch leaves: at the end of the turn of the event loop, so that calls from separate
 * HTTP requests share it. `process.nextTick` would run after each of their callbacks.
 */
import type { Turn } from "../protocol/time.js";
import { realTime } from "../real-time.js";

let waiting: (() => void)[] = [];
let hasBegun = false;
let isHurried = false;

/** The turns of this process's event loop. */
export const processTurn: Turn = {
  atEnd(send) {
    begin();
    if (waiting.push(send) === 1 && isHurried) realTime.nextTick(sendWaiting);
  },

  // Only the first call of a turn sends at once. Otherwise a thousand renewals would be a thousand requests.
  hurry() {
    if (isHurried) return;
    begin();
    isHurried = true;
    sendWaiting();
  },
};

function begin(): void {
  if (hasBegun) return;
  hasBegun = true;
  // `process.exit()` ends the turn too, and a release that stayed behind would block its key until it expires.
  process.on("exit", sendWaiting);
  realTime.setImmediate(end);
}

function end(): void {
  hasBegun = false;
  isHurried = false;
  process.off("exit", sendWaiting);
  sendWaiting();
}

function sendWaiting(): void {
  const due = waiting;
  waiting = [];
  for (const send of due) send();
}
