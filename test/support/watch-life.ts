import type { System, Timer } from "../../src/core/protocol/time.js";

/**
 * Returns a function that tells whether a real process would be kept alive. Call this before the system is
 * used.
 */
export function watchLife(system: System): () => boolean {
  let refs = 0;
  const working = new Set<Timer>();
  const { startTimer, cancelTimer } = { ...system };
  const watched: Pick<System, "refs" | "startTimer" | "cancelTimer"> = {
    refs: { ref: () => void refs++, unref: () => void refs--, areAlone: () => false },
    startTimer(purpose, delayMs, run) {
      const timer = startTimer(purpose, delayMs, () => (working.delete(timer), run()));
      if (purpose === "work") working.add(timer);
      return timer;
    },
    cancelTimer: (timer) => (working.delete(timer), cancelTimer(timer)),
  };
  Object.assign(system, watched);
  return () => {
    if (refs < 0) throw new Error("there were more calls of unref than of ref");
    return refs > 0 || working.size > 0;
  };
}
