/** Browser stand-ins for the few Node APIs that the locker uses. */

/** Not a secure hash: it only has to distinguish owners. Its digests are as long as the real ones. */
export function hash(_algorithm: string, text: string): string {
  let high = 0x811c9dc5;
  let low = 0x1b873593;
  for (let i = 0; i < text.length; i++) {
    high = Math.imul(high ^ text.charCodeAt(i), 0x01000193);
    low = Math.imul(low ^ high, 0x85ebca6b) ^ (low >>> 13);
  }
  return [high, low].map((part) => (part >>> 0).toString(16).padStart(8, "0")).join("");
}

export function setMaxListeners(): void {
  // Browsers have no listener limit.
}

export const inspect = { custom: Symbol("inspect") };

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);
export const Buffer = { from: bytesOf, byteLength: (text: string): number => bytesOf(text).length };

/** A page has only one realm. */
export const types = {
  isNativeError: (value: unknown): boolean => value instanceof Error,
  isPromise: (value: unknown): boolean => value instanceof Promise,
  isSet: (value: unknown): boolean => value instanceof Set,
  isMap: (value: unknown): boolean => value instanceof Map,
};

/** The simulator's jobs never nest locker calls. */
export class AsyncLocalStorage {
  getStore(): undefined {
    return undefined;
  }

  run<T>(_store: unknown, run: () => T): T {
    return run();
  }

  disable(): void {
    // Nothing was enabled.
  }
}

/** A browser has no async context to keep. */
export class AsyncResource {
  runInAsyncScope<T>(run: () => T): T {
    return run();
  }
}

/** No test fakes the clock of a simulated process. */
export const fakeableTimersOf = <T>(system: T): T => system;

/**
 * Stands in for `node:process` and `node:timers`. Simulated processes have timers of their own, and their
 * stores have no batches, so nothing waits for the end of a turn.
 */
export default { nextTick: queueMicrotask };

export const hostname = (): string => "simulator";

/** Every simulated process has its own system interface and random number generator. */
function missing(): never {
  throw new Error("the simulator has no real process");
}
export { missing as createHash, missing as processSystem, missing as randomBytes, missing as resolve };
