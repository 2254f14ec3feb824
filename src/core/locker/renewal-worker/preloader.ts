/**
 * Runs in the renewal worker, and loads a locker's adapters and clients once one of its leases has lasted
 * about a second.
 *
 * Suppose that an export has run for an hour, and a deployment deletes the old release but lets its process
 * finish. If the export then blocks, the worker finds nothing to load, and another host runs beside it. Short
 * leases load nothing, because a second copy of a client costs time and memory.
 */
import { after, elapsedMs, type Instant, type System } from "../../protocol/time.js";
import type { LeaseTable } from "./lease-table.js";

/** Counted from the first poll that finds the lease. */
export const LOAD_AFTER_MS = 500;
/**
 * The pause after each try. An install in place may have brought the files back by then, and a trial login
 * has been closed.
 */
export const LOAD_PAUSE_MS = 5_000;

/** Resolves to whether everything was loaded. Never rejects. */
export type Load = (locker: number) => Promise<boolean>;

export class Preloader {
  readonly #table: LeaseTable;
  readonly #system: System;
  readonly #load: Load;
  /** By owner, when each lease of a locker that isn't loaded was first found. */
  #foundAt = new Map<string, Instant>();
  /** By locker number. An instant is the end of the pause after its last try. */
  readonly #tries = new Map<number, Instant | "loading">();
  readonly #loaded = new Set<number>();

  constructor(table: LeaseTable, system: System, load: Load) {
    this.#table = table;
    this.#system = system;
    this.#load = load;
  }

  /** True if nothing needs this thread's event loop, so that the thread may sleep. */
  get isIdle(): boolean {
    return this.#tries.size === 0;
  }

  poll(): void {
    const now = this.#system.now();
    for (const [locker, until] of this.#tries)
      if (until !== "loading" && until <= now) this.#tries.delete(locker);

    const earlier = this.#foundAt;
    this.#foundAt = new Map();
    for (const { locker, owner } of this.#table.held(now)) {
      if (this.#loaded.has(locker)) continue;
      const foundAt = earlier.get(owner) ?? now;
      this.#foundAt.set(owner, foundAt);
      if (elapsedMs(foundAt, now) >= LOAD_AFTER_MS && !this.#tries.has(locker)) void this.#try(locker);
    }
  }

  async #try(locker: number): Promise<void> {
    this.#tries.set(locker, "loading");
    if (await this.#load(locker)) this.#loaded.add(locker);
    this.#tries.set(locker, after(this.#system.now(), LOAD_PAUSE_MS));
  }
}
