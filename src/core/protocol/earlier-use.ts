/** Whether servers show that they aren't new, in which case an operator's `init` must leave them alone. */
import { isBootstrapped, parseMembership } from "./membership.js";

export interface ServerState {
  readonly phase: "startup-wait" | "quarantine" | "in-service";
  /** As in `Metadata.membership`. */
  readonly membership: string | undefined;
}

/** False only if the servers are empty, are being bootstrapped, or are all in the startup wait. */
export function showsEarlierUse(servers: readonly ServerState[]): boolean {
  return !servers.every(awaitsBootstrap) && !areAllInStartupWait(servers);
}

function awaitsBootstrap({ phase, membership }: ServerState): boolean {
  // An empty server whose quarantine has run out is a spare that clients have listed for some time. If the
  // others are empty too, they are likely to be members that have just restarted.
  if (membership === undefined) return phase === "quarantine";

  const stored = parseMembership(membership);
  return stored !== undefined && !isBootstrapped(stored) && phase !== "quarantine";
}

/**
 * They must be exactly the members. Suppose the list names only A, whose wait happens to be the longest. B
 * and C may already have granted locks, and lost them.
 */
function areAllInStartupWait(servers: readonly ServerState[]): boolean {
  return servers.every(
    ({ phase, membership }) =>
      phase === "startup-wait" && parseMembership(membership)?.ids.length === servers.length,
  );
}
