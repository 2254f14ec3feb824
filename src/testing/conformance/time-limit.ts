/**
 * Some checks only hold for a while: a lock of one second is "held" only if the question arrives within that
 * second. Such a check states its time limit, and that is the only way in which a case is ever repeated.
 */
import { ConformanceFailure } from "./check.js";

/** A check has failed after its time limit, which proves nothing about the backend. */
export class TooSlow extends ConformanceFailure {}

/** Runs checks that a correct backend may fail once the limit has passed. Keep all other checks outside. */
export type InTime = (checks: () => Promise<unknown>) => Promise<void>;

/** Starts the limit now. Call it before sending the request that starts the backend's own timer. */
export function timeLimit(clock: { nowMs(): number }, limitMs: number): InTime {
  const startedMs = clock.nowMs();
  return async (checks) => {
    try {
      await checks();
    } catch (error) {
      const tookMs = Math.ceil(clock.nowMs() - startedMs);
      if (!(error instanceof ConformanceFailure) || tookMs < limitMs) throw error;
      throw new TooSlow(
        `a check that is valid for ${limitMs} ms ended after ${tookMs} ms (${error.message})`,
      );
    }
  };
}
