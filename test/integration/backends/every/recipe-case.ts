/** One check of one kind of lock. It runs on every store (`../recipes.slow.test.ts`). */
import type { Locker, LockerOptions } from "../../../../src/index.js";

export interface RecipeCase {
  /** A sentence about behaviour. */
  readonly name: string;
  /** Keys that start with `hosts.prefix` aren't used by any other case. */
  run(hosts: Hosts): Promise<void>;
}

/** The processes that share the store. */
export interface Hosts {
  readonly prefix: string;
  /** A locker with its own connections, as on another host. It is closed after the case. */
  locker(options?: Partial<Omit<LockerOptions, "backends">>): Promise<Locker>;
  /**
   * Starts a process that holds the locks of `holding.mjs` and never releases them. Resolves when it does.
   */
  holder(): Promise<Holder>;
}

export interface Holder {
  /** As `kill -9` does. Resolves when the process is gone. */
  kill(): Promise<void>;
}
