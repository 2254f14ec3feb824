/**
 * For how long a Sentinel's reply confirms the primary that it names.
 *
 * An old primary keeps accepting writes. Suppose the network splits, and a holder is left with the primary
 * and one of three Sentinels. The other two promote a replica, which grants the lock again after its
 * quarantine. The third keeps naming the old primary, so its word only counts while it hears from a majority.
 *
 * `SENTINEL CKQUORUM` tells that too late: it counts a peer until `down-after-milliseconds` have passed, and
 * by then the quarantine may have begun. So a confirmation is dated to when the majority was last heard from.
 */
import type { RedisLike } from "./client.js";

/** Another Sentinel of the group, as the one that was asked sees it. */
export interface Peer {
  readonly host: string;
  readonly port: number;
  readonly isConnected: boolean;
  /** How long ago it was last heard from. */
  readonly silentMs: number;
  /** How long the primary must be silent before a failover can begin. */
  readonly downAfterMs: number;
}

export type Majority =
  /** `confirmsForMs` counts from the request. */
  | { readonly kind: "reached"; readonly confirmsForMs: number; readonly peers: readonly Peer[] }
  | { readonly kind: "lost"; readonly peers: readonly Peer[] };

/** Sentinels ping each other every second, so a peer that is silent for this long has missed a ping. */
const MAX_SILENCE_MS = 2_000;
/** Sentinels send their configuration every two seconds, which is this much less often than they ping. */
const HELLO_LAG_MS = 1_000;
/**
 * A quarantine outlasts the longest lease by twice the default `clockSkewMs`. So a lease may still be renewed
 * for this long after the quarantine of the next primary has begun.
 */
const QUARANTINE_MARGIN_MS = 2_000;
/** Leaves time to replace a Sentinel that hangs, even if some of the others can't be reached. */
const MAX_CONFIRMED_MS = 5_000;
/** For a Sentinel that has no peers. Safe if a failover takes at least a second. */
const BARE_CONFIRMED_MS = 1_000 + QUARANTINE_MARGIN_MS;

/**
 * Asks a Sentinel whether it reaches a majority of the group's Sentinels, including itself. Rejects if it
 * won't list its peers, since it may then be the one that is cut off.
 */
export async function askForMajority(sentinel: RedisLike, group: string): Promise<Majority> {
  const listed = (await sentinel.call("SENTINEL", "SENTINELS", group)) as readonly (readonly string[])[];
  return majorityOf(listed.map(peerOf));
}

function majorityOf(peers: readonly Peer[]): Majority {
  // With the Sentinel itself, that is more than half.
  const needed = Math.ceil(peers.length / 2);
  if (needed === 0) return { kind: "reached", confirmsForMs: BARE_CONFIRMED_MS, peers };

  const connected = peers.filter(({ isConnected }) => isConnected);
  const last = connected.sort((a, b) => a.silentMs - b.silentMs)[needed - 1];
  if (last === undefined || last.silentMs > MAX_SILENCE_MS) return { kind: "lost", peers };

  const lastsMs = Math.min(last.downAfterMs + QUARANTINE_MARGIN_MS, MAX_CONFIRMED_MS);
  return { kind: "reached", confirmsForMs: lastsMs - last.silentMs, peers };
}

/** Parses an entry of SENTINEL SENTINELS, in which names and values alternate. */
function peerOf(entry: readonly string[]): Peer {
  const field = (name: string): string => String(entry.find((_, i) => i % 2 === 1 && entry[i - 1] === name));
  // A server that only imitates Sentinel may leave out the times.
  const ms = (name: string, otherwise = 0): number => Number(field(name)) || otherwise;
  return {
    host: field("ip"),
    port: Number(field("port")),
    isConnected: !field("flags").split(",").includes("disconnected"),
    // When a split heals, pings may be answered before a hello has brought the news of the failover.
    silentMs: Math.max(ms("last-ok-ping-reply"), ms("last-hello-message") - HELLO_LAG_MS),
    downAfterMs: ms("down-after-milliseconds", BARE_CONFIRMED_MS - QUARANTINE_MARGIN_MS),
  };
}
