import type { Store } from "../../src/core/store/store.js";
import { jobStoreOf, type StoreWithJobs } from "../../src/core/store/stores-jobs.js";

/** Returns the same store, and throws if it only implements locks. */
export function withJobs<Version>(store: Store<Version>): StoreWithJobs<Version> {
  return jobStoreOf(store, "the backend under test");
}
