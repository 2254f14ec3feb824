/**
 * Compares a history with two perfect objects: a lock that gives out tokens, and a resource that refuses
 * stale writes. There must be one order in which these would have given the same answers, each at some moment
 * between question and answer (linearizability). Both objects work in the order of their tokens. So there is
 * only one order to try, with each step as early as it can be.
 */
import { byKey, type History, type LeaseRecord, type Violation, type WriteRecord } from "../history.js";

/**
 * Each lease begins between the call and the return of `acquire`, and ends when its holder stops to believe
 * in it. The next one has a larger token and begins later. Without `excludes` a lease may begin before the
 * last one ended: that is left when clocks are wrong.
 */
export function checkLock({ leases }: Pick<History, "leases">, excludes: boolean): readonly Violation[] {
  const found: Violation[] = [];
  for (const [key, ofKey] of byKey(leases)) {
    let freeMs = Number.NEGATIVE_INFINITY;
    let last: LeaseRecord | undefined;
    const tokens = new Set<bigint>();
    for (const lease of [...ofKey].sort((a, b) => order(a.token, b.token))) {
      if (tokens.has(lease.token))
        found.push({ checker: "lock", what: `${key}: the token of ${text(lease)} was given out twice` });
      tokens.add(lease.token);
      const fromMs = Math.max(lease.attemptMs, freeMs);
      if (last !== undefined && fromMs > Math.min(lease.acquiredMs, lease.heldUntilMs)) {
        found.push({ checker: "lock", what: `${key}: ${text(lease)} does not fit behind ${text(last)}` });
      }
      // A client that was stopped meanwhile may get a lease that is over, and believes in it for no moment.
      const isHeld = lease.heldUntilMs > lease.acquiredMs;
      const untilMs = excludes && isHeld ? Math.max(fromMs, lease.heldUntilMs) : fromMs;
      if (untilMs > freeMs) [freeMs, last] = [untilMs, lease];
    }
  }
  return found;
}

/**
 * A write is taken unless a higher token was shown before. What a dead client wrote is known from the log.
 */
export function checkResources({ leases, writes, logs }: History): readonly Violation[] {
  const found: Violation[] = [];
  const record = (what: string): void => void found.push({ checker: "resource", what });
  const leaseOf = new Map(leases.toReversed().map((lease) => [`${lease.key} ${lease.token}`, lease]));
  for (const { resource, key, tokens } of logs) {
    const reported = writes.filter((write) => write.resource === resource && write.key === key);
    const taken = [
      ...reported.filter(({ outcome }) => outcome === "accepted"),
      ...unreported(tokens, reported),
    ];
    if (taken.length > tokens.length)
      record(`${resource} has lost ${taken.length - tokens.length} writes of ${key}`);
    tokens.forEach((token, i) => {
      const before = tokens[i - 1] ?? 0n;
      if (token < before)
        record(`${resource} took a write of ${key} with token ${token} after one with ${before}`);
    });
    /** When each token can have been shown first. */
    const shown: { readonly token: bigint; readonly atMs: number }[] = [];
    let lastMs = Number.NEGATIVE_INFINITY;
    for (const write of taken.sort((a, b) => order(a.token, b.token) || a.atMs - b.atMs)) {
      const { token, answeredMs } = write;
      const lease = leaseOf.get(`${key} ${token}`);
      if (lease === undefined) record(`${resource} took a write of ${key} with token ${token} of no lease`);
      lastMs = Math.max(lastMs, write.atMs, lease?.acquiredMs ?? 0);
      if (lastMs > answeredMs)
        record(`${resource} took a write of ${key} with token ${token}, too late: ${time(write)}`);
      shown.push({ token, atMs: lastMs });
    }
    for (const write of reported) {
      if (write.outcome !== "stale") continue;
      // Later ones were shown later.
      const newer = shown.find(({ token }) => token > write.token);
      if (newer !== undefined && newer.atMs <= write.answeredMs) continue;
      record(
        `${resource} refused a write of ${key} with token ${write.token}, though no newer one was there: ${time(write)}`,
      );
    }
  }
  return found;
}

type Taken = Pick<WriteRecord, "token" | "atMs" | "answeredMs">;

/** Writes in the log that no client reported as accepted: their answers were lost. */
function unreported(tokens: readonly bigint[], reported: readonly WriteRecord[]): readonly Taken[] {
  const left = new Map<bigint, number>();
  for (const token of tokens) left.set(token, (left.get(token) ?? 0) + 1);
  for (const { token, outcome } of reported)
    if (outcome === "accepted") left.set(token, (left.get(token) ?? 0) - 1);
  return [...left].flatMap(([token, count]) =>
    Array.from({ length: Math.max(0, count) }, () => ({
      token,
      atMs: 0,
      answeredMs: Number.POSITIVE_INFINITY,
    })),
  );
}

const order = (a: bigint, b: bigint): number => (a < b ? -1 : a > b ? 1 : 0);
const time = ({ atMs, answeredMs }: WriteRecord | Taken): string =>
  `asked at ${atMs.toFixed(3)} ms, answered at ${answeredMs.toFixed(3)} ms`;
const text = ({ lease, token, acquiredMs, heldUntilMs }: LeaseRecord): string =>
  `lease ${lease} with token ${token} (acquired at ${acquiredMs.toFixed(3)} ms, held until ${heldUntilMs.toFixed(3)} ms)`;
