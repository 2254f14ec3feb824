/** What a lost attempt does about its locker's membership, so that the next attempt can win. */
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerCore } from "../core.js";
import { orTimeout } from "../time/interruption.js";
import type { LostAttempt } from "./outcome.js";

/** An immediate retry allows at least this long for the previous attempt's releases. */
const MIN_RELEASE_WAIT_MS = 5;

interface Loss {
  readonly isCanceled: boolean;
  /** The attempt relied on knowledge that is now out of date, so the next one needs no backoff. */
  readonly isOutdated: boolean;
  readonly startedAt: Instant;
  /** The releases of its votes. */
  readonly releases: readonly Promise<unknown>[];
}

/** Checks suspected duplicates again, or bootstraps empty servers. A canceled attempt starts neither. */
export function startRecovery(
  { membership, system }: LockerCore,
  { isCanceled, isOutdated, startedAt, releases }: Loss,
): Pick<LostAttempt, "problem" | "recovery"> {
  const recheck = isCanceled ? undefined : membership.recheckDuplicates();
  if (recheck !== undefined) return { problem: undefined, recovery: recheck };

  const problem = membership.problem();
  const bootstrap = isCanceled || problem !== undefined ? undefined : membership.bootstrap();
  if (bootstrap !== undefined || !isOutdated) return { problem, recovery: bootstrap };

  // If the retry overtook the releases, it would be blocked by this attempt's own locks.
  const waitMs = Math.max(MIN_RELEASE_WAIT_MS, elapsedMs(startedAt, system.now()));
  return { problem, recovery: orTimeout(system, waitMs, Promise.all(releases)) };
}
