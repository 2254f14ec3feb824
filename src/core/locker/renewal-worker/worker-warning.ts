/** Says why the renewal worker can't protect a lease, and what to do about it. */
import { formatList, formatMs } from "../../errors/format.js";
import { unreachable } from "../../protocol/assert.js";
import type { Reporter } from "../report/reporter.js";
import { BLOCKED_MS, SLOTS } from "./lease-table.js";

/**
 * A block can begin when a third of the TTL has been used, and the worker only notices it after `BLOCKED_MS`
 * and its next poll. A shorter lease may have expired by then.
 */
export const MIN_PROTECTED_TTL_MS: number = 2 * BLOCKED_MS;

export type Obstacle =
  /** There are no threads, or the worker's script or a client package is missing. */
  | { readonly kind: "cannot-run"; readonly reason: string }
  /** An adapter or a client was there when the lease began, but failed to load in the worker. */
  | { readonly kind: "cannot-load"; readonly reason: string }
  /** Without these backends, the worker lacks a quorum. */
  | { readonly kind: "cannot-open"; readonly backends: readonly string[] }
  /** During a block, the worker got no reply from a quorum. */
  | { readonly kind: "cannot-connect"; readonly reason: string }
  | { readonly kind: "short-ttl"; readonly key: string; readonly ttlMs: number }
  | { readonly kind: "no-slot"; readonly key: string };

/** Warns once per locker and kind of obstacle. */
export function warnOfObstacle(reporter: Reporter, obstacle: Obstacle): void {
  const { problem, remedy } = textOf(obstacle);
  const message =
    `the renewal worker ${problem}, so a callback that blocks the event loop for longer than its TTL will lose its lock. ` +
    `${remedy}, or set maxBlockMs: 0 to disable the worker`;
  const key = "key" in obstacle ? obstacle.key : undefined;
  reporter.warnOnce({ code: "NO_RENEWAL_WORKER", message, key }, obstacle.kind);
}

function textOf(obstacle: Obstacle): { readonly problem: string; readonly remedy: string } {
  switch (obstacle.kind) {
    case "cannot-run":
      return {
        problem: `cannot run (${obstacle.reason.split("\n")[0]})`,
        remedy:
          "Allow threads (--allow-worker), keep quorum-lock and its client packages out of the bundle and deploy them " +
          "in node_modules (Next.js: serverExternalPackages and outputFileTracingIncludes) for as long as the process runs",
      };
    case "cannot-load":
      return {
        problem: `could not load an adapter or its client (${obstacle.reason.split("\n")[0]})`,
        remedy: "Keep a release's node_modules until its processes have exited",
      };
    case "cannot-open":
      return {
        problem: `cannot open ${formatList(obstacle.backends)}, whose settings cannot be copied to another thread (a password function or an onConnect hook, for example)`,
        remedy: "Use settings without functions, open the backends by URL with openLocker()",
      };
    case "cannot-connect":
      return {
        problem: `could not connect while a callback was blocking (${obstacle.reason})`,
        remedy:
          "Check that the servers accept another connection, open the backends by URL with openLocker()",
      };
    case "short-ttl":
      return {
        problem: `cannot take over in time from a lease of only ${formatMs(obstacle.ttlMs)}`,
        remedy: `Raise ttlMs and maxValidityMs to at least ${MIN_PROTECTED_TTL_MS}`,
      };
    case "no-slot":
      return {
        problem: `has no room for more than ${SLOTS} leases per process`,
        remedy: "Run fewer callbacks at once",
      };
    default:
      return unreachable(obstacle);
  }
}
