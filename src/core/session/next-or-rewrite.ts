/**
 * Only a durable, acknowledged write counts as success. Finding a change in place proves nothing.
 *
 * Some servers show a write to readers before it is durable: a standalone MongoDB while its disk is stalled,
 * and PostgreSQL after a commit was canceled while it waited for its standby. Suppose an acquire times out
 * there, and its retry finds the lock in place. If the retry reported a grant without writing, a crash or a
 * failover would erase a lock that has a holder.
 *
 * A read may also be stale, as on etcd and Galera, and show a change that has since been replaced. Only a
 * conditional write proves that the record is current.
 *
 * So a request whose caller relies on its effect writes the stored record again if there is nothing left to
 * change. `docs/internals/protocol.md` checks every write against this rule, and lists those that may be
 * lost.
 */
export function nextOrRewrite<Record>(
  next: Record | undefined,
  stored: Record | undefined,
): Record | undefined {
  return next ?? stored;
}
