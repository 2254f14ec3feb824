/** Options for `mongodb`. */
export interface MongodbBackendOptions {
  /** The name in messages and logs. Default: "mongodb:", then the client's hosts. */
  readonly name?: string | undefined;
  /**
   * The database that holds the locks. Default "quorum_lock", whichever database the client's URL names.
   * Without this option, a client is refused with `DEPLOYMENT_MISMATCH` if the locks were first used with
   * another database in the URL. Set it to "quorum_lock" to share them, or to another name for separate
   * locks.
   */
  readonly database?: string | undefined;
  /** Holds the locks and the metadata record. It is created on first use. Default "locks". */
  readonly collection?: string | undefined;
}
