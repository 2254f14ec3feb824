/**
 * A worker that locks several keys at once, in any order, and locks some of them again inside of its jobs.
 */
import { QuorumLockError, type Locker, type MultiLease } from "../../src/index.js";
import type { HeldLease } from "../../src/core/locker/lease/held-lease.js";
import { leasesBehind } from "../../src/core/locker/lease/lease-view.js";
import type { Surroundings } from "./client.js";
import type { CallRecord, LeaseRecord } from "./history.js";
import type { Dice } from "./kernel.js";
import { drawTtlMs } from "./plan.js";
import type { SimProcess } from "./process.js";

const MAX_KEYS = 3;
/**
 * The fractions of jobs with nested calls, of those whose calls aren't awaited, and of those with a timer
 * that makes another call.
 */
const NESTS = 0.4;
const UNAWAITED = 0.15;
const TIMERS = 0.3;
/** The fraction of calls without `withLock`, and the fraction of those that don't wait. */
const PLAIN = 0.3;
const TRIES = 0.3;

interface Place {
  readonly process: SimProcess;
  readonly dice: Dice;
  readonly locker: () => Locker;
  readonly isClosed: () => boolean;
}

/** Makes one call after the other, until the world is over. */
export function createSeveralWorker(surroundings: Surroundings, place: Place): () => Promise<void> {
  const { kernel, recorder, plan, profile, calls, isOver } = surroundings;
  const { process, dice, locker } = place;
  const isCalm = profile.calm === true;
  const records = new Map<HeldLease, LeaseRecord>();
  /** The jobs that use a lease now. */
  const users = new Map<LeaseRecord, number>();

  function sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      process.system.startTimer("work", ms, resolve);
    });
  }

  function begin(leases: readonly HeldLease[], outer: CallRecord | undefined): CallRecord {
    const held = leases.flatMap((lease) => {
      const record = records.get(lease) ?? recorder.given(process, lease);
      if (record === undefined) return [];
      records.set(lease, record);
      users.set(record, (users.get(record) ?? 0) + 1);
      return [record];
    });
    const lost = leases.filter(({ remainingMs }) => remainingMs === 0).map(({ key }) => key);
    const call: CallRecord = {
      id: calls.length + 1,
      outer,
      client: process.name,
      leases: held,
      beganAtMs: process.atMs(),
      endedAtMs: Number.POSITIVE_INFINITY,
      lost: process.disturbedUntilMs() === 0 ? lost : [],
      refusal: undefined,
    };
    calls.push(call);
    return call;
  }

  function end(call: CallRecord): void {
    call.endedAtMs = process.atMs();
    for (const lease of call.leases) {
      const left = (users.get(lease) ?? 0) - 1;
      users.set(lease, left);
      if (left === 0) recorder.over(lease, process.atMs());
    }
  }

  async function work(
    leases: readonly HeldLease[],
    outer: CallRecord | undefined,
    reentrant: boolean,
  ): Promise<void> {
    const call = begin(leases, outer);
    try {
      await sleep(dice.between(0, 8));
      if (!reentrant || !dice.chance(NESTS)) return;
      const keys = leases.map(({ key }) => key);
      const inner = Array.from({ length: dice.whole(1, 3) }, () => lock(some(keys), call));
      // It may fire after this job, and while one around it still runs.
      if (dice.chance(TIMERS)) void sleep(dice.between(0, 15)).then(() => lock(some(keys), call));
      if (!dice.chance(UNAWAITED)) await Promise.all(inner);
    } finally {
      end(call);
    }
  }

  /** Some of the keys, in any order. */
  function some(keys: readonly string[]): readonly string[] {
    const left = [...keys];
    const length = dice.whole(1, Math.min(MAX_KEYS, keys.length));
    return Array.from({ length }, () => left.splice(dice.whole(0, left.length - 1), 1)[0] as string);
  }

  async function lock(keys: readonly string[], outer: CallRecord | undefined): Promise<void> {
    if (isOver()) return;
    const reentrant = outer !== undefined || dice.chance(0.6);
    const options = {
      ttlMs: drawTtlMs(dice, profile),
      waitMs: dice.whole(...(profile.waitMs ?? [0, 200])),
    };
    try {
      await locker().withLock(keys, { ...options, reentrant }, (lease) =>
        work(leasesBehind(lease), outer, reentrant),
      );
    } catch (error) {
      refused(keys, error);
    }
  }

  async function acquire(keys: readonly string[]): Promise<void> {
    const ttlMs = drawTtlMs(dice, profile);
    const keepAlive = dice.chance(0.5);
    const waitMs = dice.whole(...(profile.waitMs ?? [0, 200]));
    let lease: MultiLease;
    try {
      const answer = dice.chance(TRIES)
        ? await locker().tryAcquire(keys, { ttlMs, keepAlive })
        : await locker().acquire(keys, { ttlMs, keepAlive, waitMs });
      if (answer === undefined) return;
      lease = answer;
    } catch (error) {
      refused(keys, error);
      return;
    }
    await work(leasesBehind(lease), undefined, false);
    await lease.release();
  }

  function refused(keys: readonly string[], error: unknown): void {
    // An error without a code is a bug in the code under test.
    if (!(error instanceof QuorumLockError)) kernel.fail(error);
    if (isCalm) begin([], undefined).refusal = `${keys.join(" and ")}: ${String(error)}`;
  }

  return async () => {
    while (!isOver() && !process.hasCrashed() && !place.isClosed()) {
      await sleep(dice.between(0, profile.idleMs ?? 10));
      const keys = some(plan.keys);
      await (dice.chance(PLAIN) ? acquire(keys) : lock(keys, undefined));
    }
  };
}
