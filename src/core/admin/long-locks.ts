/** Finds the locks that would outlast the pause of `change-servers`. */
import { BackendError } from "../errors/errors.js";
import type { LockerContext } from "../locker/context.js";
import type { Endpoint } from "../locker/endpoint/endpoint.js";
import { keysOn, portionsOf, query } from "../locker/query/query.js";
import { isRecordKey } from "../protocol/job-state.js";
import { labelOf } from "../protocol/owner.js";

/**
 * A lock that is detached, or has a TTL above `maxValidityMs`. The servers don't know whether it still has a
 * holder.
 */
export interface LongLock {
  readonly key: string;
  /** The label of the locker that acquired it. */
  readonly label: string | undefined;
  /** The time until it expires, in milliseconds. */
  readonly remainingMs: number;
}

interface LongLocks {
  /** The last to expire comes first. */
  readonly locks: readonly LongLock[];
  /** The endpoints that have listed all of their keys. */
  readonly listed: readonly Endpoint[];
}

/** It ignores which membership a server stores, since the locks belong to the old one. @internal */
export async function findLongLocks(
  context: LockerContext,
  endpoints: readonly Endpoint[],
  longerThanMs: number,
): Promise<LongLocks> {
  const locks = new Map<string, LongLock>();
  const inspect = async (endpoint: Endpoint, key: string): Promise<void> => {
    const answer = await query(context, endpoint, (session, requester) => session.inspect(key, requester));
    if (answer.kind === "fault") throw answer.error;
    const { owner = "", remainingMs = 0 } = answer.reply.lock ?? {};
    if (remainingMs > longerThanMs && !isRecordKey(key))
      locks.set(key, { key, label: labelOf(owner), remainingMs });
  };

  const listed: Endpoint[] = [];
  for (const endpoint of endpoints) {
    try {
      for await (const page of keysOn(context, endpoint))
        for (const keys of portionsOf(page)) await Promise.all(keys.map((key) => inspect(endpoint, key)));
      listed.push(endpoint);
    } catch (error) {
      // memcached can't list its keys. The caller says so if the other servers aren't enough.
      if (!(error instanceof BackendError)) throw error;
    }
  }
  return { locks: [...locks.values()].sort((a, b) => b.remainingMs - a.remainingMs), listed };
}
