/** Makes the calls of a run, either at a rate or from a fixed number of callers. */
import { randomInt } from "node:crypto";
import { setMaxListeners } from "node:events";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";

/**
 * Has either `rate`, in calls per second, or `callers`.
 * @typedef {{ durationMs: number, rate?: number, callers?: number, keys: number, holdMs: number }} Plan
 */

/** Without this limit, a rate that the servers can't sustain would build an ever larger backlog. */
const MAX_PENDING = 1_000;
/** How long the last calls may go on after the duration, however long the configured wait is. */
const MAX_DRAIN_MS = 15_000;
/** Keeps a caller from hammering servers that refuse at once. */
const PAUSE_AFTER_ERROR_MS = 100;

/** Resolves when every call has ended and has released its lock. @param {Plan} plan */
export async function applyLoad(plan, { lockers, keyPrefix, recorder, interrupted }) {
  const endsAt = performance.now() + plan.durationMs;
  const overdue = new AbortController();
  const timer = setTimeout(() => overdue.abort(), plan.durationMs + MAX_DRAIN_MS);
  const signal = AbortSignal.any([interrupted, overdue.signal]);
  setMaxListeners(0, signal);

  /** Resolves to false after an error. */
  async function call(locker, arrivedAt) {
    let wasGranted = false;
    try {
      await locker.withLock(`${keyPrefix}${randomInt(plan.keys)}`, { signal }, async (lease) => {
        wasGranted = true;
        recorder.enter(lease, performance.now() - arrivedAt);
        if (performance.now() > endsAt) recorder.grantedLate++;
        await pause(plan.holdMs, signal);
        recorder.leave(lease);
      });
      return true;
    } catch (error) {
      if (wasGranted) recorder.lost++;
      else if (!interrupted.aborted) recorder.refuse(error.code);
      return false;
    }
  }

  async function callRepeatedly(locker) {
    while (performance.now() < endsAt && !signal.aborted) {
      if (!(await call(locker, performance.now()))) await pause(PAUSE_AFTER_ERROR_MS, signal);
    }
  }

  /**
   * Waits count from the schedule, as in `pgbench --rate`. If they counted from the actual call, a stall of
   * this process would hide the waits of all the calls that it has delayed ("coordinated omission").
   */
  async function callAtRate() {
    const pending = new Set();
    for (const dueAt of arrivals(plan, endsAt)) {
      await pauseUntil(dueAt, signal);
      if (signal.aborted) break;

      if (pending.size >= MAX_PENDING) recorder.refuse("SKIPPED");
      else {
        const started = call(lockers[randomInt(lockers.length)], dueAt).finally(() =>
          pending.delete(started),
        );
        pending.add(started);
      }
    }
    await Promise.all([...pending, pauseUntil(endsAt, signal)]);
  }

  if (plan.callers === undefined) await callAtRate();
  else
    await Promise.all(
      Array.from({ length: plan.callers }, (_, i) => callRepeatedly(lockers[i % lockers.length])),
    );
  clearTimeout(timer);
}

/** Poisson arrivals with a fixed total, so that even a short run offers the rate that was asked for. */
function* arrivals({ rate, durationMs }, endsAt) {
  let remainingMs = durationMs;
  for (let calls = Math.ceil((rate * durationMs) / 1_000); calls > 0; calls--) {
    // Draws the earliest of that many uniformly random times.
    remainingMs *= Math.random() ** (1 / calls);
    yield endsAt - remainingMs;
  }
}

/** It loops because a timer can fire up to a millisecond early. */
async function pauseUntil(time, signal) {
  while (performance.now() < time && !signal.aborted)
    await pause(Math.max(0, time - performance.now()), signal);
}

/** A timer only rejects when it is aborted, which just ends the pause. */
function pause(ms, signal) {
  return ms === 0 ? nextTurn() : sleep(ms, undefined, { signal }).catch(() => undefined);
}
