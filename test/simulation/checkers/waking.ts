/**
 * A called waiter tries at once, or slightly later if only some backends have called, so waits don't depend
 * on polling alone. Only processes that ran undisturbed, and waited for no survey, are checked.
 */
import type { History, Violation } from "../history.js";

/** The time that a waiter waits for the other backends' calls, plus timer rounding. */
const SETTLE_MS = 25;

export function checkWaking(history: History): readonly Violation[] {
  const { attemptMs, driftPpm } = history.queueBounds;
  // A call may come in the middle of an attempt, which ends first.
  const boundMs = (attemptMs + SETTLE_MS) / (1 - driftPpm / 1e6);
  return history.wakes
    .filter(({ calledAtMs, triedAtMs }) => triedAtMs - calledAtMs > boundMs)
    .map(({ waiter, calledAtMs, triedAtMs }) => ({
      checker: "waking",
      promise: "wait queue",
      what: `waiter ${waiter} was called at ${calledAtMs.toFixed(3)} ms, and had not tried ${(triedAtMs - calledAtMs).toFixed(0)} ms later`,
    }));
}
