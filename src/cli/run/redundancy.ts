/**
 * Reports on stderr when backends fail or recover during a run, so that the first failure is noticed before a second
 * one loses the lock. Also ends a wait that cannot succeed.
 */
import {
  LASTING_FAULTS,
  NoQuorumError,
  messageWithoutBackend,
  type BackendError,
  type VoteReport,
} from "../../errors/errors.js";
import type { Locker } from "../../api/locker.js";
import type { ResolvedOptions } from "../../options/locker.js";
import { printError } from "../output/terminal.js";

/** A change counts when two looks agree, since one failure causes several faults. */
const POLL_INTERVAL_MS = 300;
/** Between two lines, unless the quorum is lost. */
const TELL_EVERY_MS = 10_000;

export class Redundancy {
  readonly #locker: Locker;
  readonly #needed: number;
  readonly #key: string;
  /** The last fault of each backend. */
  readonly #faults = new Map<string, BackendError>();
  /** The backends that are down, as the last line said. */
  #told: readonly string[] = [];
  #toldAtMs = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  #isRunning = false;

  constructor(locker: Locker, { deployment }: ResolvedOptions, key: string) {
    this.#locker = locker;
    this.#needed = deployment.quorum;
    this.#key = key;
    locker.on("backendError", ({ backend, error }) => this.#faults.set(backend, error));
  }

  /** For one wait: aborts when too many backends have a lasting fault, such as a wrong password. */
  hopeless(): AbortSignal {
    const hopeless = new AbortController();
    const startedMs = performance.now();
    this.#watch(() => {
      const elapsedMs = performance.now() - startedMs;
      const votes = this.#locker.status().backends.map(({ backend, state }): VoteReport => {
        // One in quarantine answers again, whatever its last fault was.
        const error = state === "faulty" ? this.#faults.get(backend) : undefined;
        if (error === undefined) return { backend, vote: "no-answer", elapsedMs };
        return { backend, vote: "fault", elapsedMs, code: error.code, error };
      });
      // Of other settings, the locker itself informs the caller.
      const mayAnswer = votes.filter(
        ({ code }) => code === undefined || !LASTING_FAULTS.has(code) || code === "BACKEND_METADATA_MISMATCH",
      );
      if (mayAnswer.length >= this.#needed) return;
      const data = { key: this.#key, votes, attempts: 1, waitedMs: elapsedMs, retryAfterMs: undefined };
      hopeless.abort(new NoQuorumError(data));
    });
    return hopeless.signal;
  }

  /** Reports from now on. */
  start(): void {
    this.#isRunning = true;
    this.#told = [];
    this.#watch((down) => {
      const isShort = this.#locker.status().backends.length - down.length < this.#needed;
      if (isShort || performance.now() - this.#toldAtMs >= TELL_EVERY_MS) this.#tellChange(down);
    });
  }

  /** Reports the last changes, and ends the reports. */
  stop(): void {
    clearInterval(this.#timer);
    if (this.#isRunning) this.#tellChange(this.#down());
    this.#isRunning = false;
  }

  #watch(onSettled: (down: readonly string[]) => void): void {
    clearInterval(this.#timer);
    let before: string | undefined;
    this.#timer = setInterval(() => {
      const down = this.#down();
      const isSettled = down.join() === before;
      before = down.join();
      if (isSettled) onSettled(down);
    }, POLL_INTERVAL_MS).unref();
  }

  #down(): readonly string[] {
    const { backends } = this.#locker.status();
    return backends.flatMap(({ backend, state }) =>
      state === "faulty" || state === "quarantined" ? [backend] : [],
    );
  }

  #tellChange(down: readonly string[]): void {
    const { backends } = this.#locker.status();
    const left = backends.length - down.length;
    // Of a server that never answered, `check` tells, and not each run of a job while the others suffice.
    const isAbsent = (name: string): boolean =>
      backends.some(({ backend, latencyMs }) => backend === name && latencyMs === undefined);
    const known = down.filter((name) => left < this.#needed || !isAbsent(name));
    const texts = [
      ...known.filter((name) => !this.#told.includes(name)).map((name) => this.#failureText(name)),
      ...this.#told.filter((name) => !down.includes(name)).map((name) => `backend ${name} is back`),
    ];
    if (texts.length === 0) return;
    this.#told = known;
    this.#toldAtMs = performance.now();
    printError([...texts, this.#outlook(left, backends.length)].join("; "));
  }

  #failureText(name: string): string {
    const { state } = this.#locker.status().backends.find(({ backend }) => backend === name) ?? {};
    if (state === "quarantined") return `backend ${name} has a new memory and does not vote for a while`;
    const fault = this.#faults.get(name);
    // Without a fault, its address has come to lead to the server of another one.
    return `backend ${name} failed (${fault === undefined ? "same server as another" : messageWithoutBackend(fault)})`;
  }

  #outlook(left: number, all: number): string {
    if (left === all) return `all ${all} hold the lock again`;
    const counts = `${left} of ${all} left, ${this.#needed} needed`;
    // A backend in quarantine takes a lock back from its holder after two seconds.
    const reachable = this.#locker.status().backends.filter(({ state }) => state !== "faulty").length;
    if (left < this.#needed && reachable >= this.#needed)
      return `${counts} for new locks; this one is renewed meanwhile`;
    if (left < this.#needed)
      return `${counts}: the lock cannot be renewed, and is lost unless they come back`;
    return left === this.#needed ? `${counts}: one more failure loses the lock` : counts;
  }
}
