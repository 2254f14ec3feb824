/**
 * Reports on stderr when backends fail or recover during a run, so that the first failure is noticed before a
 * second one loses the lock. Also aborts a wait that cannot succeed.
 */
import { LASTING_FAULTS, NoQuorumError, messageWithoutBackend } from "../../../core/errors/errors.js";
import type { Locker } from "../../../core/api/locker.js";
import type { LockerEvents } from "../../../core/locker/report/events.js";
import { isEnough } from "../../../core/protocol/quorum.js";
import { printError } from "../output/terminal.js";
import { conditionsOf, quorumRuleOf } from "../../diagnosis/outage.js";

/** A change counts once two polls agree, because one outage causes several faults in quick succession. */
const POLL_INTERVAL_MS = 300;
/** The minimum time between reports, unless the quorum is lost. */
const REPORT_INTERVAL_MS = 10_000;

export class Redundancy {
  readonly #locker: Locker;
  readonly #key: string;
  /** The backends that the last report listed as down. */
  #reported: readonly string[] = [];
  /** What renewals have shown about each backend since it last failed. */
  readonly #renewals = new Map<string, "confirmed" | "not-awaited">();
  #stopListening: readonly (() => void)[] = [];
  #reportedAtMs = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  #isRunning = false;

  constructor(locker: Locker, key: string) {
    this.#locker = locker;
    this.#key = key;
  }

  /** Returns a signal that aborts when persistent faults, such as a wrong password, rule out a quorum. */
  hopeless(): AbortSignal {
    const hopeless = new AbortController();
    const startedMs = performance.now();
    this.#watch(() => {
      const elapsedMs = performance.now() - startedMs;
      const votes = conditionsOf(this.#locker);
      // The locker itself rejects with DEPLOYMENT_MISMATCH for mismatched settings.
      const mayAnswer = isEnough(
        quorumRuleOf(this.#locker),
        votes,
        ({ code }) => code === undefined || !LASTING_FAULTS.has(code) || code === "BACKEND_METADATA_MISMATCH",
      );
      if (mayAnswer) return;
      const data = { key: this.#key, votes, attempts: 1, waitedMs: elapsedMs, retryAfterMs: undefined };
      hopeless.abort(new NoQuorumError(data));
    });
    return hopeless.signal;
  }

  /** Starts reporting. */
  start(): void {
    this.#isRunning = true;
    this.#reported = [];
    this.#stopListening = [
      this.#locker.on("extended", (event) => this.#onRenewal(event)),
      this.#locker.on("backendError", ({ backend }) => this.#renewals.delete(backend)),
    ];
    this.#watch((down) => {
      const isShort = !this.#areEnoughWithout(down);
      if (isShort || performance.now() - this.#reportedAtMs >= REPORT_INTERVAL_MS) this.#reportChange(down);
    });
  }

  /** Reports any pending changes, and stops. */
  stop(): void {
    clearInterval(this.#timer);
    for (const stop of this.#stopListening) stop();
    if (this.#isRunning) this.#reportChange(this.#down());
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

  /**
   * A renewal ends as soon as a quorum has confirmed it, so the slowest backend may never appear among its votes. Its
   * part has succeeded if it hasn't failed by the next renewal.
   */
  #onRenewal({ key, votes }: LockerEvents["extended"]): void {
    if (key !== this.#key) return;
    for (const { backend, vote } of votes) {
      const isPending = vote === "no-answer" || vote === "not-awaited";
      if (vote === "granted") this.#renewals.set(backend, "confirmed");
      else if (isPending)
        this.#renewals.set(backend, this.#renewals.has(backend) ? "confirmed" : "not-awaited");
      else this.#renewals.delete(backend);
    }
  }

  /** A backend that was reported stays down until it has renewed the lock. It may vote again without holding it. */
  #down(): readonly string[] {
    return this.#locker.status().backends.flatMap(({ backend, state }) => {
      const isFailing = state === "faulty" || state === "quarantined";
      if (isFailing) this.#renewals.delete(backend);
      const isUnproven = this.#reported.includes(backend) && this.#renewals.get(backend) !== "confirmed";
      return isFailing || isUnproven ? [backend] : [];
    });
  }

  #reportChange(down: readonly string[]): void {
    const { backends } = this.#locker.status();
    const isShort = !this.#areEnoughWithout(down);
    // A backend that has never responded is left to `check` while the others suffice. Otherwise every run of a job
    // would report it.
    const isAbsent = (name: string): boolean =>
      backends.some(({ backend, latencyMs }) => backend === name && latencyMs === undefined);
    const known = down.filter((name) => isShort || !isAbsent(name));
    const texts = [
      ...known.filter((name) => !this.#reported.includes(name)).map((name) => this.#failureText(name)),
      ...this.#reported.filter((name) => !down.includes(name)).map((name) => `backend ${name} is back`),
    ];
    if (texts.length === 0) return;
    this.#reported = known;
    this.#reportedAtMs = performance.now();
    printError([...texts, this.#outlook(down)].join("; "));
  }

  #failureText(name: string): string {
    const {
      vote,
      cause,
      error: fault,
    } = conditionsOf(this.#locker).find(({ backend }) => backend === name) ?? {};
    if (cause === "eviction") return `backend ${name} evicts keys and is quarantined`;
    if (vote === "quarantined") return `backend ${name} may have lost its data and is quarantined`;
    // A backend is only faulty without a fault if another deployment has taken it over.
    return `backend ${name} failed (${fault === undefined ? "it belongs to another deployment" : messageWithoutBackend(fault)})`;
  }

  #outlook(down: readonly string[]): string {
    const { backends } = this.#locker.status();
    const all = backends.length;
    if (down.length === 0) return `${all === 1 ? "it holds" : `all ${all} backends hold`} the lock again`;

    const counts = this.#countsWithout(down);
    if (this.#areEnoughWithout(down)) {
      const hasMargin = backends.every(({ backend }) => this.#areEnoughWithout([...down, backend]));
      return hasMargin ? counts : `${counts}: one more failure would lose the lock`;
    }

    // A quarantined backend accepts the lock back from its holder after two seconds.
    const unreachable = backends.filter(
      ({ backend, state }) => down.includes(backend) && state !== "quarantined",
    );
    return this.#areEnoughWithout(unreachable.map(({ backend }) => backend))
      ? `${counts} for new locks; this lock can still be renewed`
      : `${counts}: the lock cannot be renewed, and will be lost unless the backends recover`;
  }

  #areEnoughWithout(down: readonly string[]): boolean {
    const { backends } = this.#locker.status();
    return isEnough(quorumRuleOf(this.#locker), backends, ({ backend }) => !down.includes(backend));
  }

  /** Such as "2 of 3 left, 2 needed". Beside spares, the members are counted too. */
  #countsWithout(down: readonly string[]): string {
    const { quorum, listMajority, isSpare } = quorumRuleOf(this.#locker);
    const listed = this.#locker.status().backends.map(({ backend }) => backend);
    const members = listed.filter((_, i) => isSpare[i] !== true);
    const count = (names: readonly string[], needed: number): string =>
      `${names.filter((name) => !down.includes(name)).length} of ${names.length} left, ${needed} needed`;

    if (members.length === listed.length) return count(listed, Math.max(quorum, listMajority));
    return `${count(listed, listMajority)}; members: ${count(members, quorum)}`;
  }
}
