/** Clients that share something: holders of permits, or readers and writers. */
import { QuorumLockError, type Locker, type Semaphore } from "../../src/index.js";
import type { Surroundings } from "./client.js";
import type { HoldRecord, WaitRecord } from "./history.js";
import type { Dice } from "./kernel.js";
import type { SimProcess } from "./process.js";

/** The kind of lock that all clients of a world use. */
export type Sharing =
  | { readonly kind: "semaphore"; readonly permits: number }
  | { readonly kind: "read/write" };

const NAME = "shared";
const SLOTS = 16;

/** All locks that the clients take, so that the end of a world can check them for leaks. */
export function keysOf(sharing: Sharing): readonly string[] {
  const [unit, count] = sharing.kind === "semaphore" ? ["permit", sharing.permits] : ["slot", SLOTS];
  return [...Array.from({ length: count }, (_, i) => `${NAME}#${unit}-${i + 1}`), `${NAME}#${unit}-gate`];
}

/** The part of a lease that a job uses. */
interface Held {
  readonly remainingMs: number;
  readonly signal: AbortSignal;
}

interface Place {
  readonly process: SimProcess;
  readonly dice: Dice;
  readonly sharing: Sharing;
  readonly locker: () => Locker;
  readonly isClosed: () => boolean;
}

const STEPS = [0, 1, 1, 2, 5] as const;
const WRITES = 0.2;
const TRIES_ONLY = 0.2;
const ABORTS = 0.2;

/** Takes a permit, reads or writes again and again, until the world is over. */
export function createSharer(surroundings: Surroundings, place: Place): () => Promise<void> {
  const { kernel, profile, holds, waits, isOver } = surroundings;
  const { process, dice, sharing } = place;
  const semaphores = new WeakMap<Locker, Semaphore>();

  function sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      process.system.startTimer("work", ms, resolve);
    });
  }

  /**
   * Records what the lease reports now. After a pause in synchronous code, the answer is stale and proves
   * nothing.
   */
  function sample(hold: HoldRecord, lease: Held): void {
    const { remainingMs } = lease;
    const atMs = process.atMs();
    if (remainingMs <= 0 || process.disturbedUntilMs() >= atMs) return;
    hold.ends.push({ setAtMs: atMs, validUntil: (process.probe(atMs) + remainingMs) as never });
  }

  async function hold(wait: WaitRecord, lease: Held): Promise<void> {
    wait.endedAtMs = process.atMs();
    const { client, writes } = wait;
    const record: HoldRecord = { client, writes, ends: [], probe: process.probe, overAtMs: Infinity };
    holds.push(record);
    sample(record, lease);
    for (let steps = dice.pick(STEPS); steps > 0; steps--) {
      await sleep(dice.between(0, profile.stepMs ?? 10));
      sample(record, lease);
    }
    record.overAtMs = Math.min(record.overAtMs, process.atMs());
  }

  async function share(wait: WaitRecord, locker: Locker): Promise<void> {
    const stop = new AbortController();
    const stopsAfterMs = dice.between(0, 100);
    const isStopped = dice.chance(ABORTS);
    const timer = isStopped ? process.system.startTimer("work", stopsAfterMs, () => stop.abort()) : undefined;
    const waitMs = dice.whole(...(profile.waitMs ?? [0, 300]));
    const options = { waitMs, signal: stop.signal };
    const job = (lease: Held): Promise<void> => hold(wait, lease);
    try {
      if (sharing.kind === "semaphore") await permit(locker, wait, options);
      else if (wait.writes) await locker.readWriteLock(NAME).withWrite(options, job);
      else await locker.readWriteLock(NAME).withRead(options, job);
    } catch (error) {
      // An error without a code is a bug in the code under test, and an invalid option is a bug in the
      // simulation.
      if (!(error instanceof QuorumLockError) || error.code === "INVALID_OPTION") kernel.fail(error);
    }
    if (timer !== undefined) process.system.cancelTimer(timer);
  }

  async function permit(
    locker: Locker,
    wait: WaitRecord,
    options: { readonly waitMs: number; readonly signal: AbortSignal },
  ): Promise<void> {
    if (sharing.kind !== "semaphore") return;
    const semaphore = semaphores.get(locker) ?? locker.semaphore(NAME, { permits: sharing.permits });
    semaphores.set(locker, semaphore);
    if (!dice.chance(TRIES_ONLY)) return semaphore.withPermit(options, (lease) => hold(wait, lease));
    const lease = await semaphore.tryAcquire({ keepAlive: false });
    if (lease === undefined) return;
    await hold(wait, lease);
    await lease.release();
  }

  return async () => {
    while (!isOver() && !process.hasCrashed() && !place.isClosed()) {
      await sleep(dice.between(0, profile.idleMs ?? 20));
      const writes = sharing.kind !== "read/write" || dice.chance(WRITES);
      const wait: WaitRecord = { client: process.name, writes, fromMs: process.atMs(), endedAtMs: Infinity };
      waits.push(wait);
      await share(wait, place.locker());
      wait.endedAtMs = Math.min(wait.endedAtMs, process.atMs());
    }
  };
}
