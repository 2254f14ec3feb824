/** A locker in virtual time whose listeners, timers, collections and writes can be counted. */
import { getEventListeners } from "node:events";
import { onTestFinished } from "vitest";
import { internalsOf } from "../../../../src/core/locker/internals.js";
import { createLocker, type Backend } from "../../../../src/index.js";
import type { Interruption } from "../../../../src/core/locker/time/interruption.js";
import type { System, Timer } from "../../../../src/core/protocol/time.js";
import { faulty } from "../../../../src/testing/index.js";
import { changed } from "../../../support/vitest/changed.js";
import type { Stage } from "../locker/stage.js";
import { watchLife } from "../../../support/watch-life.js";

/**
 * All servers are equally far away, so no request is still in flight just because a quorum has already
 * replied.
 */
const ONE_WAY_MS = 5;

export function watchedLocker({ time, memoryBackends }: Stage) {
  const writes: string[] = [];
  const links = memoryBackends.map((backend) => faulty(recordWrites(backend, writes), time));
  for (const link of links)
    link.setDelay({ toMs: [ONE_WAY_MS, ONE_WAY_MS], backMs: [ONE_WAY_MS, ONE_WAY_MS] });

  const system = time.process();
  const timers = watchTimers(system);
  const isKeptAlive = watchLife(system);
  const locker = createLocker({
    backends: links,
    system,
    ttlMs: 3_000,
    maxValidityMs: 60_000,
    fanOut: "all",
  });
  locker.on("warning", () => undefined);

  const { closing, draining, drain } = internalsOf(locker).context;
  const listeners = watchListeners([closing, draining, drain.closingFor({ callKind: "callback" })]);
  return { locker, system, links, writes, timers, isKeptAlive, listeners, collections: watchCollections() };
}

/** Adds the name of each write to `writes` when the server executes it. */
function recordWrites(backend: Backend, writes: string[]): Backend {
  const recorded =
    <Args extends unknown[], Reply>(name: string, write: (...args: Args) => Reply) =>
    (...args: Args): Reply => (writes.push(name), write(...args));

  const open: Backend["open"] = (deployment) => {
    const store = backend.open(deployment);
    // Without its fast path, every change of a lock is a `write`.
    return changed(store, {
      fast: undefined,
      swapMetadata: recorded("swapMetadata", store.swapMetadata.bind(store)),
      write: recorded("write", store.write.bind(store)),
    });
  };
  return changed(backend, { open });
}

/** Returns a function that lists where the pending timers were started. */
export function watchTimers(system: System): () => readonly string[] {
  const pending = new Map<Timer, string>();
  const { startTimer, cancelTimer } = { ...system };
  system.startTimer = (purpose, delayMs, run) => {
    const timer = startTimer(purpose, delayMs, () => (pending.delete(timer), run()));
    pending.set(timer, caller());
    return timer;
  };
  system.cancelTimer = (timer) => (pending.delete(timer), cancelTimer(timer));
  return () => [...pending.values()];
}

/** Returns a function that lists who still listens to one of the interruptions, or to any `AbortSignal`. */
function watchListeners(interruptions: readonly Interruption[]): () => readonly string[] {
  const active: { readonly where: string; readonly isActive: () => boolean }[] = [];
  for (const interruption of interruptions) {
    const { listen } = { ...interruption };
    interruption.listen = (listener) => {
      let isActive = true;
      active.push({ where: caller(), isActive: () => isActive });
      const stop = listen(listener);
      return () => ((isActive = false), stop());
    };
  }
  onCall(EventTarget.prototype, "addEventListener", (target, listener) => {
    active.push({
      where: caller(),
      isActive: () => getEventListeners(target, "abort").some((each) => each === listener[1]),
    });
  });
  return () => active.filter(({ isActive }) => isActive()).map(({ where }) => where);
}

interface Collection {
  readonly where: string;
  readonly size: number;
}

/**
 * Returns a function that gives the size of every `Map` and `Set` that the locker has added to, even a
 * private one. It watches until `signal` aborts, or the test ends.
 */
export function watchCollections(signal?: AbortSignal): () => ReadonlyMap<object, Collection> {
  const known = new WeakSet<object>();
  const found: [{ readonly size: number }, string][] = [];
  const note = (collection: { readonly size: number }): void => {
    if (known.has(collection)) return;
    known.add(collection);
    const where = caller(1);
    if (/^core\/(api|locker|plain|recipes|session|store)\//.test(where)) found.push([collection, where]);
  };
  onCall(Map.prototype, "set", note, signal);
  onCall(Set.prototype, "add", note, signal);
  return () => new Map(found.map(([collection, where]) => [collection, { where, size: collection.size }]));
}

/** Until the test ends. `vi.spyOn` won't do, since it uses maps itself. */
function onCall<T extends object>(
  prototype: T,
  name: keyof T,
  note: (self: T, args: unknown[]) => void,
  signal?: AbortSignal,
): void {
  const original = prototype[name] as (...args: unknown[]) => unknown;
  Reflect.set(prototype, name, function (this: T, ...args: unknown[]) {
    note(this, args);
    return original.apply(this, args);
  });
  const restore = (): void => void Reflect.set(prototype, name, original);
  signal?.addEventListener("abort", restore);
  onTestFinished(restore);
}

/** The file in `src/` that has called us, not counting the helpers for waiting. */
function caller(maxDepth = Infinity): string {
  // The availability properties turn stacks off.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 10;
  const { stack = "" } = new Error();
  Error.stackTraceLimit = stackTraceLimit;

  const frames = stack.split("\n").filter((line) => /\.ts:/.test(line) && !line.includes("watched-locker"));
  const files = frames.slice(0, maxDepth).flatMap((frame) => /\/src\/(.*?)\.ts:/.exec(frame)?.[1] ?? []);
  return files.find((file) => file !== "core/locker/time/interruption") ?? files[0] ?? "a test";
}
