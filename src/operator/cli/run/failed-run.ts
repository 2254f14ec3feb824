/**
 * Tells a host that has found its key held whether it may skip the job, by the record of the run that holds
 * the key (`recorded-run.ts`).
 *
 * Suppose Kubernetes starts a failed job again during its minimum hold. If that retry skipped like any late
 * host, the job would count as complete. The record of a killed run lasts for another TTL, which is longer
 * than Kubernetes waits. So a record only proves that its run is alive once its counter has been seen to
 * rise. Only the run can raise it. More time left proves nothing, because etcd restarts TTLs.
 */
import { NoQuorumError } from "../../../core/errors/errors.js";
import {
  either,
  sleep,
  throwIfInterrupted,
  within,
  type Engine,
  type BackendLock,
} from "../../../core/locker/engine.js";
import { isSuccess, recordKeyOf } from "../../../core/protocol/job-state.js";
import { labelOf, processOf, runIdOf } from "../../../core/protocol/owner.js";
import { isEnough } from "../../../core/protocol/quorum.js";
import { after, type Instant } from "../../../core/protocol/time.js";

const POLL_MS = 500;

/**
 * How many times `maxValidityMs` a record may last without a sign of life. A killed run's record ends after
 * one, and each election in etcd can add another. A run of version 0.4.0 renews its record for as long as it
 * lives, but never raises the counter.
 */
const MAX_SILENT_VALIDITIES = 4;

/** An earlier run that a host must not take for a success. */
export interface FailedRun {
  /** "unconfirmed" if it is unknown whether the run is alive. Otherwise it has ended without success. */
  readonly kind: "failed" | "unconfirmed";
  readonly label: string | undefined;
  readonly process: string | undefined;
  /** Until its lock ends. Undefined if it has ended already. */
  readonly remainingMs: number | undefined;
}

type Lock = Extract<BackendLock, object>;

/** A run, and what each backend has shown of the key that it holds. */
interface Run {
  readonly id: string;
  readonly lock: Lock;
  readonly locks: readonly BackendLock[];
}

/**
 * What has become of a record. It is "removed" if it is gone before its time, or was never seen, and "silent"
 * if it has lasted for too long without a sign of life.
 */
type Fate = "succeeded" | "renewed" | "expired" | "removed" | "silent";

/** A record on one backend, as last seen. */
interface Sighting {
  readonly counter: bigint;
  readonly endsAt: Instant;
}

/**
 * Resolves to undefined if the key's holder is alive, has succeeded or is no run. Beside a live run, that
 * takes until its next renewal, and beside a killed one, until its record expires. Rejects with `NO_QUORUM`
 * if the backends can't tell, and with `ABORTED` or `CLOSED`.
 */
export async function findFailedRun(
  engine: Engine,
  heldKey: string,
  signal: AbortSignal,
): Promise<FailedRun | undefined> {
  let run = runIn(await locksOn(engine, heldKey, signal));
  while (run !== undefined) {
    const fate = await awaitFate(engine, run, signal);
    if (fate === "succeeded" || fate === "renewed") return undefined;

    const { lock, locks } = run;
    const next = runIn(await locksOn(engine, heldKey, signal));
    const who = { label: labelOf(lock.owner), process: processOf(lock.owner) };
    const remainingMs = next?.id === run.id ? next.lock.remainingMs : undefined;
    if (fate === "silent") return { kind: "unconfirmed", ...who, remainingMs };
    if (remainingMs !== undefined) return { kind: "failed", ...who, remainingMs };

    // A run that has outlasted its minimum hold leaves no lock behind. But neither does another host's
    // attempt, which has lost to the next run, and has removed its record without starting the job.
    const hadQuorum = isEnough(engine.quorum, locks, (each) => isOwnedBy(each, lock));
    if (fate === "expired" || (hadQuorum && next === undefined))
      return { kind: "failed", ...who, remainingMs };
    run = next;
  }
  return undefined;
}

/** Reads a run's record until it is gone, its counter rises, or it has been silent for too long. */
async function awaitFate(engine: Engine, run: Run, signal: AbortSignal): Promise<Fate> {
  const { system, closing, resolved, clockBounds } = engine;
  const giveUpAt = after(system.now(), MAX_SILENT_VALIDITIES * clockBounds.maxValidityMs);
  /** By backend. */
  const seen = new Map<number, Sighting>();
  const hasEnded = ({ endsAt }: Sighting): boolean => endsAt <= system.now();
  let highest = 0n;

  for (; ; await sleep(system, POLL_MS, either(closing, signal))) {
    const askedAt = system.now();
    const records = await locksOn(engine, recordKeyOf(run.id), signal).catch((error: unknown) => {
      // The run may survive an outage that is shorter than its record, so that mustn't fail every other host.
      if (error instanceof NoQuorumError && ![...seen.values()].every(hasEnded)) return undefined;
      throw error;
    });
    if (records === undefined) continue;

    // One backend is enough, because the others may have loaded snapshots from before the success.
    const found = records.filter(isLock);
    if (found.some(({ remainingMs }) => isSuccess(remainingMs, resolved))) return "succeeded";
    if (!isRecorded(engine, run, records)) return [...seen.values()].some(hasEnded) ? "expired" : "removed";

    for (const [backend, record] of records.entries()) {
      if (!isLock(record)) continue;
      // Suppose the run is killed during a renewal. If that has reached A and B, and arrives late on C, then
      // C's counter rises, but not above theirs. If it has only reached A, and B and C were the first to
      // answer us, then A's counter is the highest, but hasn't been seen to rise.
      const { counter, remainingMs } = record;
      if (seen.has(backend) && counter > highest) return "renewed";
      if (counter > highest) highest = counter;
      seen.set(backend, { counter, endsAt: after(askedAt, remainingMs) });
    }
    if (askedAt >= giveUpAt) return "silent";
  }
}

/**
 * A backend that lacks the minimum hold may have lost the record too. And one that was away when a run failed
 * still has its record for a while.
 */
function isRecorded({ quorum }: Engine, { lock, locks }: Run, records: readonly BackendLock[]): boolean {
  const mayHaveRecord = records.map((record, i) => record !== "free" || !isOwnedBy(locks[i], lock));
  return records.some(isLock) && isEnough(quorum, mayHaveRecord, (each) => each);
}

/** Undefined if the key is free, or its holder has no record. */
function runIn(locks: readonly BackendLock[]): Run | undefined {
  const lock = mainLockOf(locks);
  const id = lock && runIdOf(lock.owner);
  return lock === undefined || id === undefined ? undefined : { id, lock, locks };
}

/** Resolves as soon as a quorum shows the same owner, or all backends have answered. */
async function locksOn(engine: Engine, key: string, signal: AbortSignal): Promise<readonly BackendLock[]> {
  const { system, closing, quorum } = engine;
  const inspecting = engine.inspect(key, (locks) => {
    const main = mainLockOf(locks);
    return main !== undefined && isEnough(quorum, locks, (each) => isOwnedBy(each, main));
  });
  const seen = await within(system, Infinity, either(closing, signal), inspecting);
  throwIfInterrupted(closing, key, signal);
  return seen as readonly BackendLock[];
}

/**
 * The lock that is on the most backends. In a tie, the newer ones are attempts that it is about to defeat.
 */
function mainLockOf(seen: readonly BackendLock[]): Lock | undefined {
  const copiesOf = (lock: Lock): number => seen.filter((each) => isOwnedBy(each, lock)).length;
  return seen.filter(isLock).sort((a, b) => copiesOf(b) - copiesOf(a) || Number(a.fence - b.fence))[0];
}

function isLock(seen: BackendLock | undefined): seen is Lock {
  return typeof seen === "object";
}

function isOwnedBy(seen: BackendLock | undefined, { owner }: Lock): boolean {
  return isLock(seen) && seen.owner === owner;
}
