import { itConforms } from "./every/conformance.js";
import { dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("conformance")) {
  await describeStore(store, "conformance", () => itConforms(store));
}
