/** Waits that can end early: at a deadline, on the caller's signal, or when the locker closes. */
import { setMaxListeners } from "node:events";
import { currentContext, type AsyncContext } from "../../runtime/async-context.js";
import { AbortedError, ClosedError } from "../../errors/errors.js";
import { LIMITS } from "../../options/limits.js";
import type { System, Timer } from "../../protocol/time.js";

/** A lightweight `AbortSignal`. A locker has one for closing, and a caller's signal is wrapped in another. */
export interface Interruption {
  /** Once true, it stays true. */
  interrupted(): boolean;
  /** Calls `listener` on the interruption. Returns a function that removes the listener. */
  listen(listener: () => void): () => void;
}

export interface InterruptionSource extends Interruption {
  interrupt(): void;
  hasListeners(): boolean;
}

/** A listener in a circular list. A removed entry points to itself. */
interface Entry {
  readonly listener: () => void;
  before: Entry;
  next: Entry;
}

/**
 * The listeners are a linked list and not a `Set`. A busy locker adds and removes one for every attempt, and
 * V8 retains whatever a `Set`'s old tables refer to until the next full garbage collection.
 */
export function createInterruption(): InterruptionSource {
  const ring = { listener: () => undefined } as unknown as Entry;
  ring.before = ring;
  ring.next = ring;
  let interrupted = false;
  return {
    interrupted: () => interrupted,
    listen(listener: () => void): () => void {
      const entry: Entry = { listener, before: ring.before, next: ring };
      ring.before.next = entry;
      ring.before = entry;
      return () => unlink(entry);
    },
    interrupt(): void {
      interrupted = true;
      while (ring.next !== ring) {
        const entry = ring.next;
        unlink(entry);
        entry.listener();
      }
    },
    hasListeners: () => ring.next !== ring,
  };
}

/** For waits that can't be interrupted. */
export const NEVER: Interruption = { interrupted: () => false, listen: () => () => undefined };

/** Safe to call twice. */
function unlink(entry: Entry): void {
  const { before, next } = entry;
  before.next = next;
  next.before = before;
  entry.before = entry;
  entry.next = entry;
}

/** Interrupts when either `first` or the signal does. */
export function either(first: Interruption, signal: AbortSignal | undefined): Interruption {
  return signal === undefined ? first : anyOf(first, interruptionOf(signal));
}

export function anyOf(first: Interruption, second: Interruption): Interruption {
  return {
    interrupted: () => first.interrupted() || second.interrupted(),
    listen(listener: () => void): () => void {
      const stopFirst = first.listen(listener);
      const stopSecond = second.listen(listener);
      return () => {
        stopFirst();
        stopSecond();
      };
    },
  };
}

const interruptions = new WeakMap<AbortSignal, Interruption>();

/**
 * All waits on one signal share a single listener. Services pass their shutdown signal to every call, and
 * Node warns of a leak at the eleventh listener.
 */
function interruptionOf(signal: AbortSignal): Interruption {
  const known = interruptions.get(signal);
  if (known !== undefined) return known;

  const source = createInterruption();
  const interrupt = (): void => source.interrupt();
  const made: Interruption = {
    interrupted: () => signal.aborted,
    listen(listener: () => void): () => void {
      if (!source.hasListeners()) signal.addEventListener("abort", interrupt, { once: true });
      const stop = source.listen(listener);
      return () => {
        stop();
        if (!source.hasListeners()) signal.removeEventListener("abort", interrupt);
      };
    },
  };
  interruptions.set(signal, made);
  return made;
}

/** Its signal's listeners run in `context`, whoever aborts it. */
export function createCallbackController(context: AsyncContext = currentContext()): AbortController {
  const controller = new AbortController();
  // A callback passes its signal to everything that it awaits, and Node would warn of a leak at the eleventh
  // listener.
  try {
    setMaxListeners(0, controller.signal);
  } catch {
    // A test runner's DOM has signals of its own, which Node doesn't know and doesn't warn about.
  }
  return {
    signal: controller.signal,
    abort: (reason?: unknown) => context.runInAsyncScope(() => controller.abort(reason)),
  };
}

/** A signal that aborts as soon as any of its sources does, or when `abort` is called. */
export interface LinkedSignal {
  readonly signal: AbortSignal;
  readonly abort: () => void;
  /** Unsubscribes from the sources. Call it if a source outlives this signal. */
  readonly stop: () => void;
}

/**
 * `AbortSignal.any` would leak a kilobyte per call on a long-lived source. Node also never collects the
 * signal that it returns if a listener is left on it.
 */
export function linkSignals(...signals: readonly (AbortSignal | undefined)[]): LinkedSignal {
  const followed = signals.filter((signal) => signal !== undefined);
  const controller = createCallbackController();
  const abort = (): void => controller.abort(followed.find(({ aborted }) => aborted)?.reason);
  if (followed.some(({ aborted }) => aborted)) abort();
  const stops = followed.map((signal) => interruptionOf(signal).listen(abort));
  return {
    signal: controller.signal,
    abort,
    stop() {
      for (const stop of stops) stop();
    },
  };
}

/** Throws `CLOSED` or `ABORTED` if the wait was interrupted. */
export function throwIfInterrupted(
  closing: Interruption,
  key: string,
  signal: AbortSignal | undefined,
): void {
  if (closing.interrupted()) throw new ClosedError();
  if (signal?.aborted === true) throw new AbortedError(key, signal.reason);
}

type Timers = Pick<System, "startTimer" | "cancelTimer">;

/**
 * Resolves after `delayMs`, or as soon as it is interrupted. A function gives the time that is left, and is
 * asked again whenever that has passed.
 */
export function sleep(
  system: Timers,
  delayMs: number | (() => number),
  interruption: Interruption,
): Promise<void> {
  if (interruption.interrupted()) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = (): void => {
      stop();
      system.cancelTimer(timer);
      resolve();
    };
    const start = (ms: number): Timer => system.startTimer("work", Math.min(ms, LIMITS.maxWaitMs), onTimer);
    const onTimer = (): void => {
      const leftMs = typeof delayMs === "number" ? 0 : delayMs();
      if (leftMs > 0) timer = start(leftMs);
      else finish();
    };
    const stop = interruption.listen(finish);
    let timer = start(typeof delayMs === "number" ? delayMs : delayMs());
  });
}

/**
 * Settles like the promise, or resolves to undefined after `withinMs` or on an interruption. `withinMs` may
 * be Infinity, or a function as in {@link sleep}.
 */
export async function within<T>(
  system: Timers,
  withinMs: number | (() => number),
  interruption: Interruption,
  promise: Promise<T>,
): Promise<T | undefined> {
  const settled = onceSettled(promise);
  await sleep(system, withinMs, anyOf(settled, interruption));
  return settled.interrupted() ? promise : undefined;
}

/** Like {@link within}, for a wait that can't be interrupted. */
export function orTimeout<T>(system: Timers, withinMs: number, promise: Promise<T>): Promise<T | undefined> {
  return within(system, withinMs, NEVER, promise);
}

const settlements = new WeakMap<Promise<unknown>, Interruption>();

/**
 * Interrupts when the promise has settled. All waits for one promise share a single reaction, because a
 * reaction can't be removed, and keeps its caller's async context alive. Suppose one reader waits an hour for
 * a writer, and thousands of requests follow that wait for a moment each. All of them would stay in memory.
 */
export function onceSettled(promise: Promise<unknown>): Interruption {
  const known = settlements.get(promise);
  if (known !== undefined) return known;

  const settled = createInterruption();
  const settle = (): void => settled.interrupt();
  promise.then(settle, settle);
  settlements.set(promise, settled);
  return settled;
}
