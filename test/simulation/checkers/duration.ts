/**
 * A long lock lasts for its TTL, although its lease is only valid for `maxValidityMs` at a time:
 *
 * - Its lease never outlasts the TTL.
 * - If nothing disturbs the holder, the lease lasts until the TTL has almost passed.
 * - Unless data is lost, nobody else gets the key before then, even if the holder dies.
 * - The same goes for a detached lock until it is released, even if a minority of the backends lose their
 *   data.
 */
import { leaseText, type History, type LongLockRecord, type Violation } from "../history.js";

/** For the grain of the holder's clock, and for TTLs that are rounded to milliseconds. */
const ROUNDING_MS = 3;

export function checkDuration(history: History): readonly Violation[] {
  return history.longLocks.flatMap((lock) =>
    faultsOf(lock, history).map((fault): Violation => ({
      checker: "duration",
      promise: "duration",
      what: `${lock.lease.key}: ${leaseText(lock.lease)}, has a TTL of ${lock.ttlMs} ms, but ${fault}`,
    })),
  );
}

function faultsOf(lock: LongLockRecord, history: History): readonly string[] {
  const { lease, ttlMs, askedAtMs, grantedAtMs, hasRunOut } = lock;
  const { driftPpm, grainMs } = history.queueBounds;
  const rho = driftPpm / 1e6;
  const faults: string[] = [];

  const validUntil = lease.ends.at(-1)?.validUntil ?? 0;
  if (validUntil > lease.probe(grantedAtMs) + ttlMs) faults.push("its lease lasted longer");
  const validMs = validUntil - lease.probe(askedAtMs);
  if (hasRunOut && validMs < (ttlMs - grainMs) * (1 - 2 * rho) - ROUNDING_MS) {
    faults.push(`its lease ended after ${validMs.toFixed(0)} ms`);
  }

  const { noDataLoss, expiryByClock, sameServers } = history.assumptions;
  const isForced = history.forced.some(({ key }) => key === lease.key);
  const mayBeLost = !noDataLoss && lock.survivesDataLoss !== true;
  if (mayBeLost || !expiryByClock || !sameServers || isForced) return faults;

  const lockedUntilMs = Math.min(askedAtMs + (ttlMs - grainMs) / (1 + rho), lock.releasedAtMs ?? Infinity);
  const early = history.leases.find(
    ({ key, attemptAtMs, wonAtMs }) =>
      key === lease.key && attemptAtMs > grantedAtMs && wonAtMs < lockedUntilMs,
  );
  return early === undefined ? faults : [...faults, `it was followed by ${leaseText(early)}`];
}
