/** Tells a store that has job records from one that only has locks. */
import { onlyStoresLocks } from "./backend-errors.js";
import type { JobStore, Store } from "./store.js";

export type StoreWithJobs<Version> = Store<Version> & JobStore<Version>;

export function storesJobs<Version>(store: Store<Version>): store is StoreWithJobs<Version> {
  return store.readJob !== undefined && store.swapJob !== undefined && store.listJobs !== undefined;
}

/** Returns the store, or throws `BACKEND_UNSUPPORTED`. */
export function jobStoreOf<Version>(store: Store<Version>, backend: string): StoreWithJobs<Version> {
  if (!storesJobs(store)) throw onlyStoresLocks(backend);
  return store;
}
