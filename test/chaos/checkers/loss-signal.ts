/**
 * The loss signal comes in the last 50 ms of validity. It may be late by the time for which the process did
 * not run, which the process records.
 */
import type { History, LeaseRecord, Violation } from "../history.js";

const MAX_EARLY_MS = 50;
/** Allows for timer and logging delays on a busy machine that are too short to be recorded as a stall. */
const MAX_LATE_MS = 40;
const ROUNDING_MS = 2;
/** After this time a signal counts as missing. */
const NEVER_MS = 1_500;

export function checkLossSignal(history: History): readonly Violation[] {
  return history.leases.flatMap((lease) => {
    const { signal, validUntilMs } = lease;
    if (signal === undefined) return never(history, lease);
    if (signal.reason !== "expired") return [];
    const lateMs = signal.atMs - validUntilMs;
    const say = (how: string): readonly Violation[] => [
      {
        checker: "loss signal",
        what: `the signal of lease ${lease.lease} came ${Math.abs(lateMs).toFixed(3)} ms ${how} the end of its validity`,
      },
    ];
    if (lateMs < -MAX_EARLY_MS - ROUNDING_MS) return say("before");
    const allowedMs =
      MAX_LATE_MS +
      stalledMs(history, lease.client, { fromMs: validUntilMs - MAX_EARLY_MS, toMs: signal.atMs });
    return lateMs > allowedMs ? say("after") : [];
  });
}

function never(history: History, lease: LeaseRecord): readonly Violation[] {
  const { client, releasingMs, validUntilMs } = lease;
  if (releasingMs !== undefined) return [];
  const endedMs = history.ends.get(client) ?? 0;
  const quietMs =
    endedMs - validUntilMs - stalledMs(history, client, { fromMs: validUntilMs, toMs: endedMs });
  if (quietMs < NEVER_MS) return [];
  return [
    { checker: "loss signal", what: `no signal of lease ${lease.lease} came in ${quietMs.toFixed(0)} ms` },
  ];
}

/** The time between the two instants in which the client did not run. */
function stalledMs(
  history: History,
  client: string,
  between: { readonly fromMs: number; readonly toMs: number },
): number {
  let sumMs = 0;
  for (const stall of history.stalls.get(client) ?? []) {
    sumMs += Math.max(0, Math.min(stall.toMs, between.toMs) - Math.max(stall.fromMs, between.fromMs));
  }
  return sumMs;
}
