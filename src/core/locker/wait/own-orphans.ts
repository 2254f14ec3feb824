/**
 * The locks that a call's lost attempts may have left on one key.
 *
 * Suppose A and B grant too late, and their releases are slow too. The call's next attempt has a new owner, so both refuse
 * it. If the call reported the key as held, its caller would skip work that nobody is doing.
 */
import { isEnough } from "../../protocol/quorum.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import { has, NO_ENDPOINTS, union, type EndpointSet } from "../endpoint/endpoint-set.js";
import type { Wait } from "../time/wait.js";
import type { LostAttempt } from "../vote/outcome.js";

/** A semaphore, or a call for several keys, comes back to a key in a later step. */
const byCall = new WeakMap<Wait, Map<string, OwnOrphans>>();

export class OwnOrphans {
  /** When each attempt was lost. */
  readonly #attempts = new Map<LostAttempt, Instant>();

  /** Undefined until the call has lost an attempt on the key. */
  static of({ ofCall }: Wait, key: string): OwnOrphans | undefined {
    return byCall.get(ofCall)?.get(key);
  }

  static add({ ofCall }: Wait, key: string, lost: LostAttempt, now: Instant): void {
    const byKey = byCall.get(ofCall) ?? new Map<string, OwnOrphans>();
    const orphans = byKey.get(key) ?? new OwnOrphans();
    byCall.set(ofCall, byKey.set(key, orphans));
    orphans.#attempts.set(lost, now);
  }

  /** The endpoints that may have one now. Old attempts are forgotten, since a call may wait beside a hung server for days. */
  endpoints({ system, clockBounds }: LockerCore): EndpointSet {
    let all = NO_ENDPOINTS;
    for (const [attempt, lostAt] of this.#attempts) {
      const unreleased = attempt.unreleased();
      const hasExpired = elapsedMs(lostAt, system.now()) > 2 * clockBounds.maxValidityMs;
      if (unreleased === NO_ENDPOINTS || hasExpired) this.#attempts.delete(attempt);
      else all = union(all, unreleased);
    }
    return all;
  }

  /** Releases them again on the endpoints that have refused an attempt. Never rejects. */
  releaseWhereRefused({ endpoints }: LockerCore, { tally }: LostAttempt): Promise<unknown> {
    const refusing = endpoints.filter(({ index }) => tally.states[index] === "held");
    const releases = [...this.#attempts.keys()].flatMap((attempt) =>
      refusing.filter(({ index }) => has(attempt.unreleased(), index)).map(attempt.releaseAgain),
    );
    return Promise.all(releases);
  }
}

/** True if the attempt might have won without the refusals of the endpoints that may have had the call's own orphans. */
export function mayBeBlockedBy(orphansAt: EndpointSet, { tally: { states, rule } }: LostAttempt): boolean {
  const refusing = [...states.keys()].filter((index) => states[index] === "held");
  const certain = refusing.filter((index) => !has(orphansAt, index));
  return (
    certain.length < refusing.length &&
    isEnough(rule, [...states.keys()], (index) => !certain.includes(index))
  );
}
