/**
 * Ends the quarantine of a backend early. A quarantine lasts as long as the longest lock that the backend may
 * have forgotten. The other backends know which locks there are, and most locks are shorter.
 *
 * A lease that the backend forgot is on q - 1 others. So among enough others (`witnessesNeeded`) one knows it, or is in
 * a quarantine that ends later than the lease. A lock that an extension has put back was not forgotten.
 */
import { mayRestoreLocks } from "../../protocol/metadata.js";
import { witnessesNeeded } from "../../protocol/membership.js";
import { elapsedMs } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { keysOn, probe, portionsOf, query } from "../query/query.js";

/** With more locks than this, or more pages to find them, the quarantine lasts as long as it would. */
const MAX_LOCKS = 1_000;
const MAX_PAGES = 1_000;

/** True when it is time to ask when the quarantine of `member` may end, and worth while. */
export function mayEndEarly({ system, resolved }: LockerCore, { quarantine, identity }: Endpoint): boolean {
  if (quarantine === undefined || identity?.membership === undefined) return false;
  const { deployment } = resolved;
  const leftMs = elapsedMs(system.now(), quarantine.endsAt);
  // Before that an attempt from before the loss may still win, with a lock that the others do not have yet.
  return mayRestoreLocks(leftMs, deployment) && leftMs > deployment.quarantineMs / 3;
}

/** Asks the other backends for their longest locks, and lets the quarantine of `member` end with these. */
export async function endQuarantineEarly(core: LockerCore, endpoint: Endpoint): Promise<void> {
  const { membership, resolved } = core;
  const status = await probe(core, endpoint).catch(() => undefined);
  if (status?.kind !== "reply") return;
  const { quarantine } = endpoint;
  // Another process may have been faster.
  if (quarantine === undefined || !mayEndEarly(core, endpoint)) return;
  const { membership: set } = membership.quorumConfig;
  if (set === undefined) return;
  const needed = witnessesNeeded(set, membership.view.idOf(endpoint.index));
  const others = membership.voters().filter((other) => other !== endpoint);
  const asked = [endpoint, ...others].map((each) => locksOn(core, each).catch(() => undefined));
  const [own, ...theirs] = await Promise.all(asked);
  const forgottenMs =
    theirs.map((each) => Math.max(longestMs(each, own), each?.quarantineMs ?? 0)).sort((a, b) => a - b)[
      needed - 1
    ] ?? Infinity;
  // Programs with an old list may have locked there before it was taken back. No other backend knows these locks.
  const lastMs = Math.max(forgottenMs, Math.min(...theirs.map((each) => longestMs(own, each))));
  // Two skews for the tokens of the past, and for locks that another clock ends; as in a whole quarantine.
  const rho = core.clockBounds.driftPpm / 1e6;
  const inMs = Math.ceil(((lastMs + 2 * resolved.deployment.clockSkewMs) * (1 + rho)) / (1 - rho)) + 2;
  if (inMs >= elapsedMs(core.system.now(), quarantine.endsAt)) return;
  // Another process, or the next look, does it if this request is lost.
  await query(core, endpoint, (session) => session.endQuarantine(quarantine.incarnation, { inMs })).catch(
    () => undefined,
  );
}

interface Locks {
  /** How long each lock lasts, by its owner. Every lock has another one. */
  readonly leftMs: ReadonlyMap<string, number>;
  /** The rest of the backend's own quarantine. */
  readonly quarantineMs: number;
}

/** The longest of the locks that one backend has and another lacks; Infinity if the first could not tell. */
function longestMs(one: Locks | undefined, other: Locks | undefined): number {
  if (one === undefined) return Infinity;
  const lacking = [...one.leftMs].filter(([owner]) => other?.leftMs.has(owner) !== true);
  return Math.max(0, ...lacking.map(([, leftMs]) => leftMs));
}

/** Undefined if the backend cannot tell all of them. Rejects as `keysOn` does. */
async function locksOn(core: LockerCore, endpoint: Endpoint): Promise<Locks | undefined> {
  const { lists, lateByMs } = endpoint.backend.capabilities;
  const before = lists ? await probe(core, endpoint) : undefined;
  if (before?.kind !== "reply") return undefined;
  const { identity } = before.reply;
  // While the set changes, a lease may be on fewer servers than this program believes.
  if (!core.membership.isVote(identity) || identity.pending !== undefined) return undefined;
  const leftMs = new Map<string, number>();
  let pages = 0;
  for await (const keys of keysOn(core, endpoint)) {
    // Other programs may have millions of keys there.
    if (++pages > MAX_PAGES) return undefined;
    for (const some of portionsOf(keys)) {
      const asked = some.map((key) => query(core, endpoint, (session) => session.inspect(key)));
      for (const record of await Promise.all(asked)) {
        if (record.kind === "fault" || leftMs.size >= MAX_LOCKS) return undefined;
        const { lock } = record.reply;
        if (lock !== undefined) leftMs.set(lock.owner, lock.remainingMs + lateByMs);
      }
    }
  }
  const after = await probe(core, endpoint);
  const isSame = after.kind === "reply" && after.reply.identity.incarnation === identity.incarnation;
  const quarantineMs = before.reply.kind === "quarantined" ? before.reply.remainingMs : 0;
  return isSame ? { leftMs, quarantineMs } : undefined;
}
