/** One backend as the locker uses it: types errors, measures latency, and repeats what must arrive. */
import type { Backend, BackendIdentity, BackendSession } from "../../store/backend.js";
import { openSession } from "../../store/session.js";
import { elapsedMs, type Instant, type System } from "../../protocol/time.js";
import { adaptiveDeadlineMs, requestDeadlineMs } from "../../protocol/timing.js";
import { BackendError, LASTING_FAULTS, messageOf, type BackendErrorCode } from "../../errors/errors.js";
import type { ResolvedOptions } from "../../options/locker.js";
import { createCircuitBreaker, type CircuitBreaker } from "./circuit-breaker.js";
import type { ClockWatch } from "./clock-watch.js";
import { shortHash } from "../report/events.js";
import type { Reporter } from "../report/reporter.js";
import { OF_ONE_KEY, RetryQueue, type Delivery } from "./retry-queue.js";
import type { BackendState, BackendStatus } from "../report/status.js";
import { orTimeout } from "../time/waiting.js";

/** No answer is suspiciously late before this, in milliseconds. */
const SUSPECT_MS = 100;
/** The same for a backend that never answered: a new connection takes several round trips. */
const SUSPECT_UNKNOWN_MS = 1_000;
/** The longest wait of a close for the last requests, and then for the session, in milliseconds. */
const CLOSE_WITHIN_MS = 1_000;
/** A fault tells the state of a backend for this long, in milliseconds. */
const MAX_FAULT_MS = 900_000;
/** The factor by which the peak latency fades with every answer. */
const FADING = 0.95;
/**
 * Faults of a connection whose server may be well. Firewalls and frozen processes drop connections, and a
 * silently dropped one looks like a hung server until the adapter gives it up.
 */
const OF_CONNECTION: ReadonlySet<BackendErrorCode> = new Set([
  "BACKEND_DISCONNECTED",
  "BACKEND_NOT_CONNECTED",
  "BACKEND_TIMEOUT",
]);

/**
 * The answer of each member arrives in a later turn, as `onReply` or `onFault`; one that never answers calls
 * neither. An attempt is one such object for all its members, which saves two closures for each.
 */
export interface EndpointRequest<T> {
  /** Sends it again when a working connection breaks. The repetition must change nothing. */
  readonly repeats?: boolean;
  send(session: BackendSession, endpoint: Endpoint): Promise<T>;
  onReply(reply: T, endpoint: Endpoint): void;
  onFault(fault: BackendError, endpoint: Endpoint): void;
}

export interface EndpointContext {
  readonly resolved: ResolvedOptions;
  readonly system: System;
  readonly reporter: Reporter;
  readonly clockWatch: ClockWatch;
}

export interface EndpointQuarantine {
  readonly incarnation: string;
  readonly endsAt: Instant;
}

export class Endpoint {
  readonly index: number;
  readonly backend: Backend;
  /** Names the server in the stored set, until the set knows it by another id. */
  readonly addressId: string;
  /** The server that answered last; undefined before the first answer. */
  identity: BackendIdentity | undefined;
  /** Another member that is the same server, and votes instead of this one. */
  duplicateOf: Endpoint | undefined;
  /** The quarantine in which it was by its last answer. */
  quarantine: EndpointQuarantine | undefined;
  /**
   * Keys that others had locked here before its quarantine, and until when by its last answer. Nobody gets a lock in a
   * quarantine, so these are leases, maybe of programs with an old list.
   */
  readonly othersLocks: Map<string, Instant> = new Map();
  /** The last measured latency; 0 before there is one. */
  latencyMs = 0;
  /** The highest latency of late; undefined before the first answer. */
  peakLatencyMs: number | undefined;
  /** The fault of the last request; undefined after an answer. */
  lastFault: BackendError | undefined;
  /** The requests without an answer. */
  inFlight = 0;
  readonly #session: BackendSession;
  readonly #system: System;
  readonly #reporter: Reporter;
  readonly #breaker: CircuitBreaker;
  readonly #retries: RetryQueue;
  /** Shared by all refusals of one silence, since making an error costs more than a request. */
  #unresponsiveFault: BackendError | undefined;
  #whenAllAnswered: (() => void) | undefined;
  /** The time of the first request after the last answer. */
  #awaitedSince: Instant | undefined;
  /** Only the first request after each answer is timed. */
  #measuresNext = true;
  #healthy: boolean | undefined;
  #failedAt: Instant | undefined;
  /** The reported fault, if it lasts until somebody acts. */
  #lastingFault: BackendErrorCode | undefined;
  #closed = false;

  constructor(backend: Backend, index: number, { resolved, system, reporter, clockWatch }: EndpointContext) {
    const { deployment, ttlMs } = resolved;
    // A clock that is ahead must not end the lock of a valid lease.
    const longerMs = backend.capabilities.severalClocks === true ? deployment.clockSkewMs : 0;
    this.index = index;
    this.backend = backend;
    this.addressId = addressIdOf(backend, resolved);
    this.#session = openSession(backend, deployment, {
      longerMs,
      newId: () => system.newOwner(),
      wallMs: () => system.wallMs(),
      monotonicMs: () => system.now(),
      asksClock: () => clockWatch.asked(index),
    });
    this.#system = system;
    this.#reporter = reporter;
    this.#breaker = createCircuitBreaker(system, requestDeadlineMs(ttlMs));
    this.#retries = new RetryQueue(system, this);
  }

  /** Sends a request. A backend that never answers calls neither `onReply` nor `onFault`. */
  send<T>(request: EndpointRequest<T>): void {
    if (!this.#breaker.refuses(this.inFlight)) {
      this.#sendNow(request, undefined);
      return;
    }
    this.#unresponsiveFault ??= this.#silent();
    const fault = this.#unresponsiveFault;
    void Promise.resolve().then(() => request.onFault(fault, this));
  }

  call<T>(
    call: (session: BackendSession) => Promise<T>,
    onReply: (reply: T) => void,
    onFault: (fault: BackendError) => void,
  ): void {
    this.send({ send: call, onReply, onFault });
  }

  /** `before`: the fault of the first try, when this is the second. */
  #sendNow<T>(request: EndpointRequest<T>, before: BackendError | undefined): void {
    this.#breaker.sent();
    const sentAt = this.#measuresNext ? this.#system.now() : undefined;
    this.#measuresNext = false;
    this.#awaitedSince ??= sentAt;
    this.inFlight++;
    let answer: T | Promise<T>;
    try {
      answer = request.send(this.#session, this);
    } catch (error) {
      answer = Promise.reject<T>(this.#typed(error));
    }
    Promise.resolve(answer).then(
      (reply) => this.#answered(request, sentAt, reply),
      (error: unknown) => this.#failed(request, before, error),
    );
  }

  #answered<T>(request: EndpointRequest<T>, sentAt: Instant | undefined, reply: T): void {
    this.#landed();
    this.#breaker.answered();
    if (sentAt !== undefined) {
      this.latencyMs = elapsedMs(sentAt, this.#system.now());
      this.peakLatencyMs = Math.max(this.latencyMs, FADING * (this.peakLatencyMs ?? 0));
    }
    this.#awaitedSince = undefined;
    this.#measuresNext = true;
    this.#unresponsiveFault = undefined;
    this.lastFault = undefined;
    // A backend of another deployment still answers releases. They say nothing about its metadata record.
    const isForeign = this.#lastingFault === "BACKEND_METADATA_MISMATCH";
    if (this.#healthy !== true && (!isForeign || hasIdentity(reply))) this.#becameHealthy();
    try {
      request.onReply(reply, this);
    } catch (error) {
      // A reply outside the contract must not end the process.
      request.onFault(this.#typed(error), this);
    }
  }

  #failed<T>(request: EndpointRequest<T>, before: BackendError | undefined, error: unknown): void {
    this.#landed();
    this.#failedAt = this.#system.now();
    const last = this.#typed(error);
    if (before === undefined && request.repeats === true && this.#isLostConnection(last)) {
      this.#sendNow(request, last);
      return;
    }
    // The first try may still have been executed.
    const fault = before?.effect === "unknown" ? before : last;
    this.lastFault = fault;
    const isNews =
      this.#healthy !== false || (LASTING_FAULTS.has(fault.code) && fault.code !== this.#lastingFault);
    // The close of the session ends requests too, which is no fault of the backend.
    const isAboutBackend = !OF_ONE_KEY.has(fault.code) && !deniedJobRequests.has(fault);
    if (isNews && !this.#closed && isAboutBackend) this.#becameFaulty(fault);
    request.onFault(fault, this);
  }

  /** The connection worked a moment ago, so the server is probably well. */
  #isLostConnection(fault: BackendError): boolean {
    return this.#healthy === true && !this.#closed && OF_CONNECTION.has(fault.code);
  }

  #landed(): void {
    if (--this.inFlight > 0) return;
    this.#awaitedSince = undefined;
    this.#measuresNext = true;
    this.#whenAllAnswered?.();
  }

  #silent(): BackendError {
    const what = `${this.inFlight} requests to it are unanswered, no more are sent`;
    return new BackendError("BACKEND_UNRESPONSIVE", { backend: this.backend.name, what });
  }

  #typed(error: unknown): BackendError {
    if (error instanceof BackendError) return error;
    const what = messageOf(error);
    return new BackendError("BACKEND_REFUSED", { backend: this.backend.name, what }, error);
  }

  #becameHealthy(): void {
    const recovered = this.#healthy === false;
    this.#healthy = true;
    this.#lastingFault = undefined;
    if (recovered) this.#reporter.emit("backendRecovered", () => ({ backend: this.backend.name }));
    this.#retries.retryNow();
  }

  #becameFaulty(error: BackendError): void {
    this.#healthy = false;
    this.#lastingFault = LASTING_FAULTS.has(error.code) ? error.code : undefined;
    this.#reporter.emit("backendError", () => ({ backend: this.backend.name, error }));
  }

  /** Notes a request that was not answered within `afterMs`. Returns the fault. */
  timedOut(afterMs: number): BackendError {
    const what = `no answer within ${Math.round(afterMs)} ms (it may still act on the request)`;
    const fault = new BackendError("BACKEND_TIMEOUT", { backend: this.backend.name, what });
    this.lastFault = fault;
    this.#failedAt = this.#system.now();
    if (this.#healthy !== false) this.#becameFaulty(fault);
    return fault;
  }

  /** Sends a request again and again, until the backend acknowledges it or it no longer matters. */
  deliver(delivery: Delivery): void {
    this.#retries.add(delivery, this.#healthy === false);
  }

  get wakes(): boolean {
    return this.#session.watch !== undefined;
  }

  /** Listens to wake-ups; see `BackendSession.watch`. Returns a function that stops listening. */
  watch(listener: (ticket: string, inMs: number) => void): () => void {
    return this.#session.watch?.(listener) ?? (() => undefined);
  }

  /** True for a backend that is known, healthy, in service and no duplicate. */
  isVoting(): boolean {
    return (
      this.#healthy === true &&
      this.identity !== undefined &&
      this.duplicateOf === undefined &&
      this.quarantine === undefined
    );
  }

  /** The state by the last answers. Trouble that is old may be over, since an idle locker asks nobody. */
  state(): BackendState {
    const now = this.#system.now();
    if (this.duplicateOf !== undefined) return "faulty";
    if (this.#healthy === undefined) return "unknown";
    if (!this.#healthy) return elapsedMs(this.#failedAt ?? now, now) < MAX_FAULT_MS ? "faulty" : "unknown";
    if (this.quarantine === undefined) return "voting";
    return now < this.quarantine.endsAt ? "quarantined" : "unknown";
  }

  status(): BackendStatus {
    const latencyMs = this.peakLatencyMs === undefined ? undefined : this.latencyMs;
    return { backend: this.backend.name, state: this.state(), latencyMs };
  }

  awaitedMs(now: Instant): number {
    return this.#awaitedSince === undefined ? 0 : elapsedMs(this.#awaitedSince, now);
  }

  /**
   * The milliseconds from `now` until the missing answer is suspiciously late; not positive when it is. That
   * is after {@link SUSPECT_MS} and twice the peak latency. `doesNotWait`: after {@link SUSPECT_UNKNOWN_MS} for
   * a backend that never answered. Only advice, since a process that was stalled has unread answers.
   */
  suspectInMs(now: Instant, doesNotWait: boolean): number {
    const isUnknown = this.peakLatencyMs === undefined && doesNotWait;
    const suspectMs = isUnknown ? SUSPECT_UNKNOWN_MS : Math.max(SUSPECT_MS, 2 * (this.peakLatencyMs ?? 0));
    return suspectMs - this.awaitedMs(now);
  }

  /** Sends what is left once more, and closes the session, within twice {@link CLOSE_WITHIN_MS}. */
  async close(): Promise<void> {
    if (this.#closed) return;
    const isPending = this.inFlight > 0 || !this.#retries.isEmpty;
    if (isPending && this.#healthy !== false) {
      // A release that is settled by other backends may still be under way here.
      const flushed = this.#allAnswered().then(() => this.#retries.flush());
      await orTimeout(this.#system, CLOSE_WITHIN_MS, flushed);
    }
    this.#closed = true;
    this.#retries.close();
    this.#breaker.stop();
    await orTimeout(this.#system, CLOSE_WITHIN_MS, this.#session.close()).catch(() => undefined);
  }

  #allAnswered(): Promise<void> {
    if (this.inFlight === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#whenAllAnswered = resolve;
    });
  }
}

function hasIdentity(reply: unknown): boolean {
  return typeof reply === "object" && reply !== null && "identity" in reply;
}

/**
 * Sentinel groups often have the same name, and so one address. Those are told apart by the names of the backends.
 * Beside servers of other machines, each machine has a `localhost` of its own.
 */
function addressIdOf(backend: Backend, { backends: all, hostName }: ResolvedOptions): string {
  const addressOf = ({ name, address = name }: Backend): string => address;
  const host = all.every((each) => LOOPBACK.test(addressOf(each))) ? "localhost" : hostName;
  const placeOf = (each: Backend): string => addressOf(each).replace(LOOPBACK, host);
  const place = placeOf(backend);
  const isShared = all.some((other) => other !== backend && placeOf(other) === place);
  return shortHash(isShared ? `${place} ${backend.name}` : place);
}

const deniedJobRequests = new WeakSet<BackendError>();

/**
 * Wraps a request for job records, so that a missing permission does not mark the backend as faulty. A user that may
 * only lock is healthy for locks, although `run` and `inspect` also check whether a key names a job.
 */
export function jobRequest<T>(request: Promise<T>): Promise<T> {
  return request.catch((error: unknown) => {
    if (error instanceof BackendError && error.code === "BACKEND_NO_PERMISSION") deniedJobRequests.add(error);
    throw error;
  });
}

const LOOPBACK = /^(localhost|127\.0\.0\.1|\[?::1\]?)(?=:\d)|^(?=\/)/;

/**
 * The longest wait for a quorum, in milliseconds: longer when it is known to be far away. `doesNotWait`:
 * longer also when no latency is known yet, since no later attempt will know better.
 */
export function answersDeadlineMs(
  locker: { readonly endpoints: readonly Pick<Endpoint, "peakLatencyMs">[]; readonly quorum: number },
  ttlMs: number,
  doesNotWait = false,
): number {
  const { endpoints, quorum } = locker;
  const usualMs = requestDeadlineMs(ttlMs);
  const unknownMs = doesNotWait ? Infinity : 0;
  let quick = 0;
  for (const endpoint of endpoints) if (2 * (endpoint.peakLatencyMs ?? unknownMs) <= usualMs) quick++;
  if (quick >= quorum) return usualMs;
  const slowest = endpoints.map((endpoint) => endpoint.peakLatencyMs ?? unknownMs).sort((a, b) => a - b)[
    quorum - 1
  ];
  return adaptiveDeadlineMs(ttlMs, slowest ?? 0);
}
