/**
 * A timeout for custom adapters whose client library has none. The built-in adapters use `link.ts` instead.
 */
import { BackendError } from "../../core/errors/errors.js";
import { MAY_STILL_EXECUTE } from "../../core/errors/remedies.js";
import { formatMs } from "../../core/errors/format.js";
import { realTime } from "../../core/runtime/real-time.js";

export interface Bound {
  readonly backend: string;
  readonly timeoutMs: number;
  /** Called when the timeout expires, to cancel the call. */
  readonly onTimeout?: () => void;
}

/** Settles like `call`, or rejects with `BACKEND_TIMEOUT` after `timeoutMs`. A late result is ignored. */
export function withTimeout<T>(bound: Bound, call: () => Promise<T>): Promise<T> {
  const { backend, timeoutMs, onTimeout } = bound;
  return new Promise((resolve, reject) => {
    const timer = realTime.setTimeout(() => {
      const detail = `no response within ${formatMs(timeoutMs)} ${MAY_STILL_EXECUTE}`;
      reject(new BackendError("BACKEND_TIMEOUT", { backend, detail }));
      onTimeout?.();
    }, timeoutMs);
    call()
      .then(resolve, reject)
      .finally(() => realTime.clearTimeout(timer));
  });
}
