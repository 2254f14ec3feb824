/**
 * Limits how many jobs of one locker talk to the servers at once. It does not limit how many run.
 *
 * Without it, 3,000 jobs that are due in the same second all wait for the same connection to PostgreSQL. That
 * wait counts against their request timeouts, so they give up, retry, and report a healthy server as
 * unreachable. Timeouts start only once a job has left this queue.
 */
import { ClosedError } from "../../core/errors/errors.js";
import type { LockerCore } from "../../core/locker/core.js";
import { sleep, type Interruption } from "../../core/locker/time/interruption.js";
import { elapsedMs } from "../../core/protocol/time.js";

/** In order of precedence. A job that holds its lock goes first, so that it can release the lock soon. */
const PRIORITIES = ["holder", "start", "background"] as const;
export type Priority = (typeof PRIORITIES)[number];

export interface Slot {
  /** May be called more than once. */
  leave(): void;
}

/** The requests of this many jobs fit in the batches that a session has in flight, so none waits for long. */
const SLOTS = 128;
/** A backend with more unanswered requests than this is falling behind the quorum. */
const MAX_BACKLOG = 2 * SLOTS;
const BACKLOG_POLL_INTERVAL_MS = 10;
const MAX_BACKLOG_WAIT_MS = 500;

export class JobQueue {
  readonly #core: LockerCore;
  readonly #waiting: Readonly<Record<Priority, Set<() => void>>> = {
    holder: new Set(),
    start: new Set(),
    background: new Set(),
  };
  #freeSlots = SLOTS;

  constructor(core: LockerCore) {
    this.#core = core;
  }

  /** Waits for a slot. Resolves to undefined if the wait is interrupted. */
  async enter(priority: Priority, interruption: Interruption): Promise<Slot | undefined> {
    if (!(await this.#takeSlot(priority, interruption))) return undefined;
    await this.#waitForSlowBackends(interruption);

    let hasLeft = false;
    return {
      leave: () => {
        if (!hasLeft) this.#passSlotOn();
        hasLeft = true;
      },
    };
  }

  /** Runs `requests` in a slot. Rejects with `CLOSED` if the locker is closed first. */
  async run<T>(priority: Priority, requests: () => Promise<T>): Promise<T> {
    const slot = await this.enter(priority, this.#core.closing);
    if (slot === undefined) throw new ClosedError();
    try {
      return await requests();
    } finally {
      slot.leave();
    }
  }

  #takeSlot(priority: Priority, interruption: Interruption): boolean | Promise<boolean> {
    if (interruption.interrupted()) return false;
    if (this.#freeSlots > 0) {
      this.#freeSlots--;
      return true;
    }

    const waiting = this.#waiting[priority];
    return new Promise((resolve) => {
      const finish = (isAdmitted: boolean): void => {
        waiting.delete(admit);
        stopListening();
        resolve(isAdmitted);
      };
      const admit = (): void => finish(true);
      const stopListening = interruption.listen(() => finish(false));
      waiting.add(admit);
    });
  }

  #passSlotOn(): void {
    const [admit] = PRIORITIES.map((priority) => this.#waiting[priority]).find(({ size }) => size > 0) ?? [];
    if (admit === undefined) this.#freeSlots++;
    else admit();
  }

  /**
   * A job moves on as soon as a quorum has answered. Next to two fast servers, a third one that is merely
   * distant would build up a backlog until its requests time out. A server that has failed is not waited for.
   */
  async #waitForSlowBackends(interruption: Interruption): Promise<void> {
    const { endpoints, system } = this.#core;
    const startedAt = system.now();
    while (endpoints.some((endpoint) => endpoint.inFlight > MAX_BACKLOG && !endpoint.isFailing)) {
      if (interruption.interrupted() || elapsedMs(startedAt, system.now()) >= MAX_BACKLOG_WAIT_MS) return;
      await sleep(system, BACKLOG_POLL_INTERVAL_MS, interruption);
    }
  }
}
