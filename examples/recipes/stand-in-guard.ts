import { memoryGuard, type LeaseLike, type MultiLeaseLike } from "quorum-lock/guard/memory";

export function standInGuard<Tx>(tx: Tx) {
  const guard = memoryGuard();
  return {
    async transaction<T>(lease: LeaseLike | MultiLeaseLike, callback: (tx: Tx) => T | PromiseLike<T>) {
      guard.check(lease);
      const result = await callback(tx);
      guard.check(lease); // where the real guard would commit
      return result;
    },
  };
}
