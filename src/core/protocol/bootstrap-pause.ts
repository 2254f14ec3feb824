/**
 * How long empty servers are left alone, and the heartbeat that lets a lease holder notice them within that
 * time. All durations are in milliseconds.
 */
import { maxAttemptMs } from "./deadlines.js";
import { elapsedMs, type Instant } from "./time.js";

type RestartGuard = "auto" | "strict" | "off";

interface StoreKind {
  readonly durable: boolean;
  readonly inProcess?: boolean | undefined;
}

/** How often a process that holds a lease checks for backends that it hasn't heard from. */
export function heartbeatIntervalMs(maxValidityMs: number): number {
  return Math.min(500, maxValidityMs / 20);
}

/**
 * How long servers must have been empty before a client bootstraps them, on the local clock.
 *
 * New servers are indistinguishable from servers that have all lost their data under a lease. Without a
 * pause, a new client would bootstrap them at once and get a key that is still held. The pause lets three
 * things happen:
 * - A lease holder notices the loss and reinstalls the membership. That takes up to two heartbeat intervals,
 *   two more for a new connection, and one for the round trips.
 * - Every attempt that began before the loss finishes.
 * - The wall clocks of all clients pass the tokens that were issued before the loss.
 */
export function bootstrapPauseMs(
  { maxValidityMs, clockSkewMs }: { readonly maxValidityMs: number; readonly clockSkewMs: number },
  driftPpm: number,
): number {
  const rho = driftPpm / 1e6;
  const longest = Math.max(5 * heartbeatIntervalMs(maxValidityMs), maxAttemptMs(maxValidityMs), clockSkewMs);
  return Math.ceil((longest * (1 + rho)) / (1 - rho)) + 1;
}

/**
 * `restartGuard: "off"` gives up this protection. Under "strict" only an operator needs it, since clients
 * wait longer.
 *
 * A durable store, or one inside this process, would still know its deployment, so being empty proves that it
 * is new. One such store is not enough to skip the pause, since it may just have been added to the list.
 */
export function needsBootstrapPause(restartGuard: RestartGuard, stores: readonly StoreKind[]): boolean {
  return restartGuard !== "off" && stores.some(isVolatileServer);
}

function isVolatileServer({ durable, inProcess }: StoreKind): boolean {
  return !durable && inProcess !== true;
}

/**
 * True if a restart may have emptied the server so recently that a lease on one of its locks is still valid.
 * If that is true of any server in its list, a client's bootstrap ends no quarantine.
 *
 * Suppose A, B and C restart while a holder is frozen or cut off. Nobody repairs them during the pause, so
 * they look new, and only their uptime shows the restart. The other servers must wait too: if B and C were
 * wiped in some other way, they would outvote A.
 *
 * A long uptime proves less. A flush or a switch to an empty spare loses locks without a restart, so uptime
 * never shortens the quarantine of a member, and the pause still applies.
 */
export function mayHaveJustRestarted(
  store: StoreKind,
  { uptimeMs = 0 }: { readonly uptimeMs?: number | undefined },
  { quarantineMs }: { readonly quarantineMs: number },
): boolean {
  return isVolatileServer(store) && uptimeMs < quarantineMs;
}

/**
 * How long ago the latest of some quarantines began. Infinity if there are none. The startup wait counts from
 * then on every listed server.
 *
 * Suppose A is the only member and restarts under a lease, while B and C have been listed as spares for
 * hours. All three are empty now, so a client bootstraps them. The quarantines of B and C ran out long ago,
 * and they would outvote A.
 */
export function latestQuarantineAgeMs(
  quarantines: readonly { readonly quarantineMs: number; readonly endsAt: Instant }[],
  now: Instant,
): number {
  const agesMs = quarantines.map(({ quarantineMs, endsAt }) => quarantineMs - elapsedMs(now, endsAt));
  return Math.max(0, Math.min(...agesMs));
}

/** A server that serves its quarantine although a client has bootstrapped it. */
export interface Waiting {
  readonly backend: string;
  readonly leftMs: number;
}

/** The time until a quorum votes. Undefined if the servers that aren't waiting are enough. */
export function startupWaitAmong(
  waiting: readonly Waiting[],
  { size, quorum }: { readonly size: number; readonly quorum: number },
): { readonly backends: readonly string[]; readonly leftMs: number } | undefined {
  // A quorum can do without the servers that wait longest.
  const leftMs = waiting.map((each) => each.leftMs).sort((a, b) => b - a)[size - quorum];
  return leftMs === undefined ? undefined : { backends: waiting.map(({ backend }) => backend), leftMs };
}

/**
 * How much longer an empty server must stay empty before it counts as unused. Its quarantine began when any
 * client first found it empty, so measuring from there means that the pause is served once per server, not
 * once per process. Under "strict", where clients never bootstrap, an empty server counts as unused only
 * after its whole quarantine.
 */
export function unusedInMs(
  { restartGuard, quarantineMs }: { readonly restartGuard: RestartGuard; readonly quarantineMs: number },
  { pauseMs, quarantineLeftMs }: { readonly pauseMs: number; readonly quarantineLeftMs: number },
): number {
  const servedMs = Math.max(0, quarantineMs - quarantineLeftMs);
  return Math.max(0, (restartGuard === "strict" ? quarantineMs : pauseMs) - servedMs);
}

/**
 * True if a client may not end a server's quarantine by bootstrapping it. Under "strict" only an operator
 * may. And a quarantined server that stores a membership, or the marker of a manual quarantine, is known not
 * to be new.
 */
export function isQuarantineBinding(restartGuard: RestartGuard, membership: string | undefined): boolean {
  return restartGuard === "strict" || membership !== undefined;
}

/**
 * For how long a member that has confirmed the membership can't have granted a key to a client with a stale
 * list.
 *
 * That client would first have to find the server empty for a whole bootstrap pause. Trusting only half of it
 * leaves the other half for the new holder's heartbeat to reach the member before such a client bootstraps
 * it.
 *
 * We assume the shortest pause that any client can have. Suppose our own `clockSkewMs` made us trust A for
 * five seconds. A is flushed, a client with the default bootstraps it after 2.5 and locks a key, and we lock
 * that key on B and C.
 */
export function confirmationMs({ maxValidityMs }: { readonly maxValidityMs: number }): number {
  return bootstrapPauseMs({ maxValidityMs, clockSkewMs: 0 }, 0) / 2;
}
