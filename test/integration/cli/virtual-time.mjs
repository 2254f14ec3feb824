// Preload this to run a command in virtual time: the clocks stand still until it has nothing left to do, and
// then jump to its next timer. With TIME_STANDS_STILL, they never move.
import nodeTimers from "node:timers";

const startedMs = Date.now();
const timers = new Set();
let nowMs = 0;

performance.now = () => nowMs;
Date.now = () => startedMs + Math.floor(nowMs);
// On Linux, the locker also reads the boot clock, and would take the real time that passes for a suspend.
Object.defineProperty(process, "platform", { value: "darwin" });

globalThis.clearTimeout = (timer) => timers.delete(timer);
globalThis.setTimeout = (run, delayMs = 0) => {
  const timer = { run, dueMs: nowMs + Math.max(1, delayMs), unref: () => timer };
  timers.add(timer);
  return timer;
};
// The library takes its timers from there.
Object.assign(nodeTimers, { setTimeout, clearTimeout });

if (process.env.TIME_STANDS_STILL !== undefined) setInterval(() => undefined, 60_000);
process.on("beforeExit", () => {
  const [next] = [...timers].sort((a, b) => a.dueMs - b.dueMs);
  if (next === undefined) return;
  timers.delete(next);
  nowMs = next.dueMs;
  setImmediate(() => next.run());
});
