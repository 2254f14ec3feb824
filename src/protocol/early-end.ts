/**
 * How soon a quarantine may end. A full quarantine outlasts the longest lease that any client may hold. But most locks
 * are much shorter, and the other members know which ones exist.
 *
 * Suppose A restarts empty. Any lease that counted A's vote is also on B or on C (`witnessesNeeded`), unless that
 * member has lost it too, in which case its own quarantine outlasts the lease. So A may vote again once the locks
 * that B and C have and A lacks have expired. A lock that an extension has restored on A needs no waiting.
 */

/** All locks of one backend. */
export interface Locks {
  /** The remaining time of each lock, by its owner. Owners are unique. */
  readonly leftMs: ReadonlyMap<string, number>;
  /** What is left of the backend's own quarantine. */
  readonly quarantineMs: number;
}

/** The locks of the quarantined backend and of the other members. Undefined where the list is incomplete. */
export interface Testimony {
  readonly own: Locks | undefined;
  readonly others: readonly (Locks | undefined)[];
  /** See `witnessesNeeded`. */
  readonly needed: number;
}

/** During a reconfiguration, a lease may be on fewer members than `witnessesNeeded` assumes. */
export function mayTestify(isVoter: boolean, pendingStep: string | undefined): boolean {
  return isVoter && pendingStep === undefined;
}

/** In how many milliseconds the quarantine may end. Infinity if there are too few witnesses. */
export function earlyEndMs(
  { own, others, needed }: Testimony,
  { driftPpm, clockSkewMs }: { readonly driftPpm: number; readonly clockSkewMs: number },
): number {
  // Any `needed` witnesses cover every lost lease, so take those that allow the earliest end.
  const waitsMs = others.map((each) => Math.max(longestMs(each, own), each?.quarantineMs ?? 0));
  const lostMs = waitsMs.sort((a, b) => a - b)[needed - 1] ?? Infinity;

  // If the server was reclaimed, a client with a stale list may hold locks there that no other member knows of.
  const lastMs = Math.max(lostMs, Math.min(...others.map((each) => longestMs(own, each))));

  // Add the same margins as a full quarantine: clock drift, and two clock skews. The skews let every client's clock
  // pass the tokens that the server has lost, and cover locks whose expiry is judged by another host's clock.
  const rho = driftPpm / 1e6;
  return Math.ceil(((lastMs + 2 * clockSkewMs) * (1 + rho)) / (1 - rho)) + 2;
}

/** The remaining time of the longest lock that `one` has and `other` lacks. Infinity if the locks of `one` are unknown. */
function longestMs(one: Locks | undefined, other: Locks | undefined): number {
  if (one === undefined) return Infinity;
  const lacking = [...one.leftMs].filter(([owner]) => other?.leftMs.has(owner) !== true);
  return Math.max(0, ...lacking.map(([, leftMs]) => leftMs));
}
