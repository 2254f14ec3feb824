/** Options for `sqlite`. */
export interface SqliteBackendOptions {
  /** The name in messages and logs. Default: "sqlite:", then the file's name. */
  readonly name?: string | undefined;
  /** The lock table. Default "quorum_lock". */
  readonly table?: string | undefined;
  /**
   * SQLite's `synchronous` setting. With "normal", the default, grants survive a process crash, but a power
   * failure may lose the latest counters. The order of tokens then depends on the wall clock. With "full",
   * counters survive a power failure too, at the cost of one disk sync per write. Locks are safe with either:
   * minimum holds, detached locks and locks with a TTL above `maxValidityMs` are always synced, and other
   * locks end with their holders.
   */
  readonly synchronous?: "normal" | "full" | undefined;
}
