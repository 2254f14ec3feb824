/** Explains why a call is taking long. The first lock is often a developer's first try, and silence looks like a hang. */
import { adviceText, causesText, startupTextWithRemedy } from "../../errors/messages.js";
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { LEAVE_CACHE } from "../../errors/remedies.js";
import type { Timer } from "../../protocol/time.js";
import { availabilityAtFailure, causeKinds, conditionOf } from "../query/condition.js";
import { LIMITS } from "../../options/limits.js";
import type { Wait } from "../time/wait.js";
import { isRefusal, type LostAttempt } from "../vote/outcome.js";
import { neededDials } from "./retry-window.js";

/** A request waits for its connection for a second, so by this time the reason is known. */
const WARN_AFTER_MS = 1_300;
/** A silent wait that is longer than this looks like a hang. Short waits need no warning, as their error comes soon. */
const LONG_WAIT_MS = 1_500;

export class WaitWarnings {
  readonly #core: LockerCore;
  /** The kinds of causes that the warning named. Set from the warning until the first lock. */
  #explained: readonly string[] | undefined;
  #timer: Timer | undefined;
  #isOver = false;
  #hasExplainedStartup = false;
  #hasWarnedOfLongWait = false;
  /** The number of calls that are waiting. */
  #calls = 0;

  constructor(core: LockerCore) {
    this.#core = core;
  }

  /** False again once there is more to say, as when a server that had not responded yet rejects the password. */
  get #hasExplainedWait(): boolean {
    const explained = this.#explained;
    return explained !== undefined && causeKinds(this.#core).every((kind) => explained.includes(kind));
  }

  callStarted(): void {
    this.#calls++;
    if (this.#isOver || this.#timer !== undefined) return;
    this.#timer = this.#core.system.startTimer("watch", WARN_AFTER_MS, () => this.#warn());
  }

  callEnded(): void {
    if (--this.#calls > 0 || this.#timer === undefined) return;
    this.#core.system.cancelTimer(this.#timer);
    this.#timer = undefined;
  }

  /**
   * Called when a call is about to wait after a lost attempt. The startup wait is known in advance, so it is explained at
   * once. It returns if all servers restart later on, however many locks this locker has had.
   */
  explainStartup(): void {
    const wait = this.#hasExplainedStartup ? undefined : this.#core.membership.startupWait();
    if (wait === undefined) return;

    this.end();
    this.#hasExplainedStartup = true;
    this.#explained = causeKinds(this.#core);
    this.#core.reporter.warn({ code: "LONG_WAIT", message: startupTextWithRemedy(wait) });
  }

  /** Called whenever a call goes on waiting. It warns once, since the errors of later calls give the same information. */
  explainLongWait(key: string, wait: Wait, lost: LostAttempt, errorNow: () => Error): void {
    const core = this.#core;
    if (wait.limitMs <= 2 * LONG_WAIT_MS || wait.waitedMs(core.system.now()) < LONG_WAIT_MS) return;
    // A service may wait for a busy lock all day, so that is only news to a person at a terminal.
    const isNews = isRefusal(lost) ? core.isOnTerminal : !this.#hasExplainedWait;
    // The error would blame servers that are only slow to connect.
    if (!isNews || this.#hasWarnedOfLongWait || neededDials(core, lost).length > 0) return;

    const howLong =
      wait.limitMs === LIMITS.maxWaitMs ? "until it is free" : `for another ${wait.leftMs()} ms`;
    this.#hasWarnedOfLongWait = true;
    core.reporter.warn({ code: "LONG_WAIT", message: `${errorNow().message}; trying ${howLong}`, key });
  }

  /** No warning is needed any more, because a lock was acquired or the locker is closed. */
  end(): void {
    this.#explained = undefined;
    this.#hasExplainedStartup = false;
    this.#isOver = true;
    if (this.#timer !== undefined) this.#core.system.cancelTimer(this.#timer);
  }

  #warn(): void {
    this.#isOver = true;

    const { endpoints, reporter, membership } = this.#core;
    const faults = availabilityAtFailure(this.#core).impaired.filter(({ vote }) => vote === "fault");
    const others = endpoints.filter(({ backend }) => faults.every((fault) => fault.backend !== backend.name));
    const reasons = others.flatMap((endpoint) => this.#reasonOf(endpoint) ?? []);

    // If enough backends vote, the lock is simply held by another client.
    const isVoting = (endpoint: Endpoint): boolean =>
      others.includes(endpoint) && this.#reasonOf(endpoint) === undefined;
    const hint = membership.hint();
    if (endpoints.every(isVoting) || (membership.areEnough(isVoting) && hint === undefined)) return;

    const why = [causesText(faults), ...reasons, hint ?? membership.listMismatch(), adviceText(faults)]
      .filter(Boolean)
      .join("; ");
    // "No response yet" has already said what a timeout would.
    this.#explained = [...causeKinds(this.#core), "unreachable"];
    reporter.warn({ code: "LONG_WAIT", message: `still waiting for the first lock: ${why}` });
  }

  /** Why a backend without a fault isn't voting. Undefined if it is. */
  #reasonOf(endpoint: Endpoint): string | undefined {
    const { name } = endpoint.backend;
    const { membership } = this.#core;
    const { remainingMs, cause } = conditionOf(this.#core, endpoint);
    if (endpoint.identity === undefined) return `${name}: no response yet`;
    if (membership.mayBootstrap && membership.view.isEmpty(endpoint.index))
      return `${name} is empty, and is initialized once all backends respond`;

    if (remainingMs === undefined) return endpoint.isVoting() ? undefined : `${name} is not voting yet`;
    if (cause === "eviction") return `${name} is quarantined because it evicts keys; ${LEAVE_CACHE}`;
    return `${name} is quarantined for ${Math.ceil(remainingMs / 1_000)}s, probably after a restart`;
  }
}
