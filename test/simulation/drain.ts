/**
 * Lets promises settle between two events of virtual time. A world is a generator that yields whenever time
 * should pass. Its runner drains the microtask queue before each event and after the last one, in one of two
 * ways. Both handle promise chains of any length, and a test compares their traces.
 */

/** An interval of virtual time. Each call runs the next event, and returns false when none is left. */
export type Stretch = () => boolean;

/** A world in progress, which yields intervals of time and returns its outcome. */
export type Running<T> = Generator<Stretch, T, void>;

/**
 * Drains the microtask queue and reports unhandled rejections; undefined if this Node version has no such
 * call.
 */
type Tick = (() => void) | undefined;

/**
 * What Node itself runs between two timers. It is undocumented, but exists from Node 0.x to 26 and takes 0.1
 * µs, whereas a turn of the event loop costs more than a simulated event.
 */
const found: unknown = Reflect.get(process, "_tickCallback");
const tick: Tick = typeof found === "function" ? () => Reflect.apply(found, process, []) : undefined;

/**
 * How to drain. "turn" uses one turn of the event loop per event, which is slow but needs only documented
 * APIs.
 */
export type Drain = "tick" | "turn";

/** The cheapest way that this Node offers. */
const CHEAPEST: Drain = tick === undefined ? "turn" : "tick";

/** Runs a world to its end. */
export function drive<T>(running: Running<T>, drain: Drain = CHEAPEST): Promise<T> {
  return drain === "tick" && tick !== undefined ? byTicks(running, tick) : byTurns(running);
}

function byTicks<T>(running: Running<T>, run: () => void): Promise<T> {
  return new Promise((resolve, reject) => {
    // Don't start from a microtask: the queue can't be drained while it is already running.
    setImmediate(() => {
      try {
        for (;;) {
          const step = running.next();
          if (step.done === true) {
            resolve(step.value);
            return;
          }
          do run();
          while (step.value());
        }
      } catch (error) {
        reject(error as Error);
      }
    });
  });
}

/** Events don't run inside a microtask, where promises would come before `process.nextTick`. */
function byTurns<T>(running: Running<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    let stretch: Stretch | undefined;
    setImmediate(function turn() {
      try {
        if (stretch?.() !== true) {
          const step = running.next();
          if (step.done === true) return resolve(step.value);
          stretch = step.value;
        }
        setImmediate(turn);
      } catch (error) {
        reject(error as Error);
      }
    });
  });
}
