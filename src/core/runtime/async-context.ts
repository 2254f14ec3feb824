/**
 * Keeps each caller's async context (`AsyncLocalStorage`, OpenTelemetry's active span) with that caller's own
 * work.
 *
 * A timer or a socket keeps the context in which it was created. All leases share one timer and a few
 * connections. If these belonged to the request that happened to create them, "lease lost" would be logged
 * with that request's id, another tenant's abort listener would see its context, and it would never be
 * garbage-collected.
 */
import { AsyncResource } from "node:async_hooks";

export interface AsyncContext {
  runInAsyncScope<T>(run: () => T): T;
}

/** Jest's `--detectOpenHandles` reports every live resource, unless it says that it keeps nothing running. */
class Context extends AsyncResource {
  hasRef(): boolean {
    return false;
  }
}

/** The context of the code that calls this. */
export function currentContext(): AsyncContext {
  return new Context("quorum-lock");
}

/**
 * Node can't create an empty context. This is the one in which the package was imported, normally before any
 * request.
 */
const SHARED = /* @__PURE__ */ currentContext();

/**
 * Runs work that belongs to no single caller. The timers, sockets and promises that it creates stay outside
 * the caller's context.
 */
export function outsideCaller<T>(run: () => T): T {
  return SHARED.runInAsyncScope(run);
}
