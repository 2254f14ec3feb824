export type Limiter = <T>(request: () => Promise<T>) => Promise<T>;

/** Returns a function that runs at most `max` requests concurrently. The rest wait in FIFO order. */
export function createLimiter(max: number): Limiter {
  let running = 0;
  const waiting: (() => void)[] = [];
  return async (request) => {
    if (running < max) running++;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      return await request();
    } finally {
      const next = waiting.shift();
      if (next === undefined) running--;
      else next();
    }
  };
}
