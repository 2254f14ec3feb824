/** What all steps of a call share: its wait, its one deadline, and the counts of its attempts and tries. */
import type { LockerContext } from "../context.js";
import { CallDeadline } from "./call-deadline.js";
import { Wait } from "./wait.js";

export class WholeCall {
  readonly wait: Wait;
  readonly deadline: CallDeadline;
  #lostAttempts = 0;
  #retries = 0;
  #earlierAttempts = 0;

  constructor(context: LockerContext, waitMs: number) {
    const budgetMs = waitMs > 0 ? waitMs : context.tryMs; // A try still gives the servers time.
    const wait = new Wait(context, waitMs);
    this.wait = wait;
    this.deadline = new CallDeadline(context, (now) => budgetMs - wait.spentMs(now));
  }

  /** How many attempts the call has lost, in all of its steps. */
  get lostAttempts(): number {
    return this.#lostAttempts;
  }

  /** How many tries have followed the first. */
  get retries(): number {
    return this.#retries;
  }

  /** The attempts of the tries before the current one. */
  get earlierAttempts(): number {
    return this.#earlierAttempts;
  }

  onLostAttempt(): void {
    this.#lostAttempts++;
  }

  /** Each try has a deadline of its own. `attempts` counts those of all tries so far. */
  startNextTry(attempts: number): void {
    this.#retries++;
    this.#earlierAttempts = Math.max(this.#earlierAttempts, attempts);
    this.wait.startOver();
  }
}
