/**
 * How soon a quarantine may end. A full quarantine outlasts the longest lease that any client may hold. But most locks
 * are much shorter, and the other members know which ones exist.
 *
 * Suppose A restarts empty. Any lease that counted A's vote is also on B or on C (`witnessesNeeded`). So A may vote
 * again once the locks on these witnesses have expired. Two rules restrict the witnesses:
 *
 * 1. A quarantined server is no witness ({@link mayTestify}).
 * 2. An early end only holds under the membership that its witnesses stored (`metadataShortened`).
 *
 * There is no need to wait for a lock that A has too, but only if it lasts long enough there. If A restarted from a
 * snapshot, its copy may lack the latest extension. So we extend A's copy first ({@link locksToProlong}).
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
  /** The owners of the locks that now last as long on the backend as {@link locksToProlong} asks. */
  readonly prolonged: ReadonlySet<string>;
}

interface Clocks {
  readonly driftPpm: number;
  readonly clockSkewMs: number;
}

/** During a reconfiguration, a lease may be on fewer members than `witnessesNeeded` assumes. */
export function isSettledMember(isVoter: boolean, pendingStep: string | undefined): boolean {
  return isVoter && pendingStep === undefined;
}

/**
 * A quarantined server may lack locks too, and its own quarantine doesn't bound their leases. Suppose B is quarantined
 * because it evicts keys. It still confirms an extension, and then evicts that lock, which it only records in the second
 * half of its quarantine. If A restarted now and only waited for B, it would vote while the lease is valid.
 */
export function mayTestify(locks: Locks | undefined): boolean {
  return locks?.quarantineMs === 0;
}

/**
 * The TTL that each lock of the quarantined backend needs, by its owner, to block its key for as long as the quarantine
 * would otherwise have to. Comparing the expiries wouldn't do: they are read at different moments, and even one
 * extension reaches each server at a different time.
 */
export function locksToProlong(
  { own, others }: Pick<Testimony, "own" | "others">,
  clocks: Clocks,
): ReadonlyMap<string, number> {
  const ttlsMs = new Map<string, number>();
  if (own === undefined) return ttlsMs;

  for (const owner of own.leftMs.keys()) {
    const leftMs = Math.max(0, ...others.map((each) => each?.leftMs.get(owner) ?? 0));
    if (leftMs > 0) ttlsMs.set(owner, Math.min(withMarginsMs(leftMs, clocks), own.quarantineMs));
  }
  return ttlsMs;
}

/**
 * True if a lock of the quarantined backend needs no extension, because it is sure to outlast the whole quarantine. That
 * spares long locks, which etcd rounds down with each write. `quarantineMs` must have been read before `remainingMs`.
 */
export function outlastsQuarantine(
  remainingMs: number,
  quarantineMs: number,
  { earlyByMs, lateByMs }: { readonly earlyByMs: number; readonly lateByMs: number },
): boolean {
  return remainingMs - earlyByMs - lateByMs > quarantineMs;
}

/** In how many milliseconds the quarantine may end. Infinity if there are too few witnesses. */
export function earlyEndMs({ own, others, needed, prolonged }: Testimony, clocks: Clocks): number {
  // Any `needed` witnesses cover every lost lease, so take those that allow the earliest end.
  const waitsMs = others.map((each) => (mayTestify(each) ? longestMs(each, prolonged) : Infinity));
  const lostMs = waitsMs.sort((a, b) => a - b)[needed - 1] ?? Infinity;

  // If the server was reclaimed, a client with a stale list may hold locks there that no other member knows of.
  const lastMs = Math.max(lostMs, Math.min(...others.map((each) => longestMs(own, each?.leftMs))));

  return withMarginsMs(lastMs, clocks);
}

/**
 * Adds the same margins as a full quarantine: clock drift, and two clock skews. The skews let every client's clock pass
 * the tokens that the server has lost, and cover locks whose expiry is judged by another host's clock.
 */
function withMarginsMs(ms: number, { driftPpm, clockSkewMs }: Clocks): number {
  const rho = driftPpm / 1e6;
  return Math.ceil(((ms + 2 * clockSkewMs) * (1 + rho)) / (1 - rho)) + 2;
}

/** The remaining time of the longest lock whose owner isn't in `except`. Infinity if the locks are unknown. */
function longestMs(locks: Locks | undefined, except: { has(owner: string): boolean } | undefined): number {
  if (locks === undefined) return Infinity;
  const counted = [...locks.leftMs].filter(([owner]) => except?.has(owner) !== true);
  return Math.max(0, ...counted.map(([, leftMs]) => leftMs));
}
