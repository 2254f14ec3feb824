/**
 * Tells listeners, the log, observers and Node's tracing channels what happens to the locks of a locker.
 * Without anybody who wants to know, each costs one comparison.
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

  /** `warnProcess` gets the alerts that nobody listens to. */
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

  /** `build` is called only when somebody wants the event. */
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

  /** A warning that must also reach somebody who has neither a logger nor a listener. */
  alert(text: string, code = "QUORUM_LOCK_MEMBERSHIP"): void {
    if (this.hasListeners("warning")) this.warn(text);
    else this.#warnProcess?.(text, code);
  }

  /** True for a lease that breaks no invariant. Otherwise people are asked to report it. */
  isSound(lease: Promised): boolean {
    const broken = brokenBy(lease);
    if (broken === undefined) return true;
    this.warn(
      `a lease was given up, since quorum-lock broke its own rule that ${broken}. Please report this`,
    );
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

  /** An event costs ten times as much to build as a lock costs to count. */
  notifyObservers(tell: (observer: LockObserver) => void): void {
    for (const observer of this.#observers) quietly(() => tell(observer));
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
      // A call for several keys fails because of one.
      const { key: refused = key } = error as { readonly key?: string };
      this.notifyObservers((observer) => observer.failed(refused, error, waitedMs));
      throw error;
    }
  }

  /** Cancels its timers. Events are still reported. */
  stop(): void {
    this.#log?.stop();
  }
}

/** Runs a job under its lock, to the end of the release. */
export function holding<T>(lease: HoldMessage["lease"], run: () => Promise<T>): Promise<T> {
  return holdChannel.hasSubscribers ? holdChannel.tracePromise(run, { lease }) : run();
}
