/**
 * etcd3's fault handling, adapted for locking. It never retries a call that may have been sent, has no circuit
 * breaker that stays open for seconds, and fails over to another member if one is down.
 */
import { BackendError, messageOf } from "../../errors/errors.js";

/** How long a failed member is skipped while others work. */
const SKIP_FAILED_MS = 5_000;
const DOWN = /\b(14 UNAVAILABLE|4 DEADLINE_EXCEEDED)\b/;

/** True if the error proves that the call was not sent. */
export function isNotSent(error: unknown): boolean {
  if (error instanceof BackendError) return error.code === "BACKEND_NOT_CONNECTED";
  const message = messageOf(error);
  return (
    (message.includes("14 UNAVAILABLE") &&
      /No connection established|Name resolution failed|Channel closed before call/.test(message)) ||
    (message.includes("4 DEADLINE_EXCEEDED") && !message.includes("remote_addr="))
  );
}

/** etcd3 expects policies in the shape of the package cockatiel. */
export function safePolicies(): object {
  const failedAt = new Map<string, number>();
  const isBad = (hostname: string): boolean =>
    performance.now() - (failedAt.get(hostname) ?? Number.NEGATIVE_INFINITY) < SKIP_FAILED_MS;
  const othersAreGood = (): boolean => [...failedAt.keys()].some((each) => !isBad(each));

  return {
    host(hostname: string): object {
      failedAt.set(hostname, Number.NEGATIVE_INFINITY);
      return policy(async (run) => {
        // This error makes the global policy retry, and etcd3 then picks the next host.
        if (isBad(hostname) && othersAreGood()) {
          const what = "skipped, because it failed a moment ago";
          throw new BackendError("BACKEND_NOT_CONNECTED", { backend: hostname, what });
        }
        try {
          const done = await run();
          failedAt.set(hostname, Number.NEGATIVE_INFINITY);
          return done;
        } catch (error) {
          if (DOWN.test(messageOf(error))) failedAt.set(hostname, performance.now());
          throw error;
        }
      });
    },
    global: policy(async (run) => {
      for (let left = failedAt.size - 1; ; left--) {
        try {
          return await run();
        } catch (error) {
          if (left <= 0 || !isNotSent(error)) throw error;
        }
      }
    }),
  };
}

/** `execute` must be async. etcd3 only handles rejections, so a synchronous exception would crash the process. */
function policy(execute: <T>(run: () => PromiseLike<T> | T) => Promise<T>): object {
  const silent = (): object => ({ dispose: () => undefined });
  return {
    onSuccess: silent,
    onFailure: silent,
    async execute<T>(run: (context: { readonly signal: AbortSignal }) => PromiseLike<T> | T): Promise<T> {
      const { signal } = new AbortController();
      return execute(() => run({ signal }));
    },
  };
}
