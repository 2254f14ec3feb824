/** For what a real server does in real time, such as the end of a lock. */

/** A timer of a process that has a processor is never as late. */
const LATE_MS = 50;
const MAX_TRIES = 10;

/** Repeats what failed while this process had no processor for a moment. What is wrong fails without that, too. */
export async function whileAwake<T>(run: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    let beatAt = performance.now();
    let lateMs = 0;
    const beating = setInterval(() => {
      lateMs = Math.max(lateMs, performance.now() - beatAt);
      beatAt = performance.now();
    }, 10);
    try {
      return await run();
    } catch (error) {
      if (lateMs < LATE_MS || tries === MAX_TRIES) throw error;
    } finally {
      clearInterval(beating);
    }
  }
}
