/**
 * Reports what happens to a locker's locks to listeners, the log, observers and Node's tracing channels. Each of
 * these costs one comparison while it is unused.
 */
import { tracingChannel, type TracingChannel } from "node:diagnostics_channel";
import type { Logger } from "../../options/locker.js";
import { brokenBy, type Promised } from "../../protocol/assert.js";
import { elapsedMs, type System } from "../../protocol/time.js";
import { EventLog, quietly } from "./event-log.js";
import type { AcquireMessage, HoldMessage, LockerEventName, LockerEvents, LockObserver } from "./events.js";
import type { Lease } from "./lease.js";

const acquireChannel: TracingChannel<unknown, AcquireMessage> = tracingChannel("quorum-lock:acquire");
const holdChannel: TracingChannel<unknown, HoldMessage> = tracingChannel("quorum-lock:hold");

export class Reporter {
  readonly #system: System;
  readonly #log: EventLog | undefined;
  readonly #warnProcess: ((text: string, code: string) => void) | undefined;
  readonly #listeners = new Map<LockerEventName, ReadonlySet<(event: never) => void>>();
  #observers: readonly LockObserver[] = [];

  /** `warnProcess` receives alerts if there is neither a logger nor a listener. */
  constructor(
    logger: Logger | undefined,
    system: System,
    warnProcess?: (text: string, code: string) => void,
  ) {
    this.#warnProcess = warnProcess;
    this.#system = system;
    this.#log = logger && new EventLog(logger, system);
  }

  on<Name extends LockerEventName>(name: Name, listener: (event: LockerEvents[Name]) => void): () => void {
    this.#listeners.set(name, new Set(this.#listeners.get(name)).add(listener));
    return () => {
      const left = new Set(this.#listeners.get(name));
      left.delete(listener);
      if (left.size === 0) this.#listeners.delete(name);
      else this.#listeners.set(name, left);
    };
  }

  hasListeners(name: LockerEventName): boolean {
    return this.#listeners.has(name) || this.#log?.logs(name) === true;
  }

  /** `build` is only called if the event has a listener or will be logged. */
  emit<Name extends LockerEventName>(name: Name, build: () => LockerEvents[Name]): void {
    const listeners = this.#listeners.get(name) as
      | ReadonlySet<(event: LockerEvents[Name]) => void>
      | undefined;
    const isLogged = this.#log?.logs(name) === true;
    if (listeners === undefined && !isLogged) return;

    const event = build();
    for (const listener of listeners ?? []) quietly(() => listener(event));
    if (isLogged) this.#log?.write(name, event);
  }

  warn(text: string): void {
    this.emit("warning", () => ({ text }));
  }

  /** A warning that must also reach applications that have neither a logger nor a listener. */
  alert(text: string, code = "QUORUM_LOCK_MEMBERSHIP"): void {
    if (this.hasListeners("warning")) this.warn(text);
    else this.#warnProcess?.(text, code);
  }

  /** Checks a lease's invariants. If one is violated, warns and returns false. */
  isSound(lease: Promised): boolean {
    const broken = brokenBy(lease);
    if (broken === undefined) return true;
    this.warn(`a lease was dropped: ${brokenInvariantText(broken)}`);
    return false;
  }

  observe(observer: LockObserver): () => void {
    this.#observers = [...this.#observers, observer];
    return () => {
      this.#observers = this.#observers.filter((each) => each !== observer);
    };
  }

  /** True while metrics are being exported. */
  get isObserved(): boolean {
    return this.#observers.length > 0;
  }

  /** Metrics use observers instead of events, because building an event costs ten times as much as counting a lock. */
  notifyObservers(notify: (observer: LockObserver) => void): void {
    for (const observer of this.#observers) quietly(() => notify(observer));
  }

  acquiring<L extends Lease | readonly Lease[]>(
    keys: readonly string[],
    { ttlMs, waitMs }: Omit<AcquireMessage, "key">,
    acquire: () => Promise<L>,
  ): Promise<L> {
    const run = (): Promise<L> =>
      this.#observers.length === 0 ? acquire() : this.#observed(keys[0] ?? "", acquire);
    if (!acquireChannel.hasSubscribers) return run();
    return acquireChannel.tracePromise(run, { key: keys.join(", "), ttlMs, waitMs });
  }

  async #observed<T>(key: string, acquire: () => Promise<T>): Promise<T> {
    const startedAt = this.#system.now();
    try {
      return await acquire();
    } catch (error) {
      const waitedMs = elapsedMs(startedAt, this.#system.now());
      // A call for several keys fails on one of them, and its error says which.
      const { key: refused = key } = error as { readonly key?: string };
      this.notifyObservers((observer) => observer.failed(refused, error, waitedMs));
      throw error;
    }
  }

  /** Cancels the reporter's timers. Events are still reported. */
  stop(): void {
    this.#log?.stop();
  }
}

export function brokenInvariantText(invariant: string): string {
  return `quorum-lock violated its invariant that ${invariant}. Please report this bug`;
}

/** Traces a job that runs under a lock, up to the end of its release. */
export function holding<T>(lease: HoldMessage["lease"], run: () => Promise<T>): Promise<T> {
  return holdChannel.hasSubscribers ? holdChannel.tracePromise(run, { lease }) : run();
}
