/** The conformance suite on every store, except those in `core/conformance.test.ts`. */
import { itConforms } from "./every/conformance.ts";
import { allStores, describeStore } from "./every/store.ts";

for (const store of await allStores()) {
  if (store.runs !== "core") await describeStore(store, "conformance", () => itConforms(store));
}
