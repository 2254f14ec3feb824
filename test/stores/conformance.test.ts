import { itConforms } from "./every/conformance.ts";
import { dayStores, describeStore } from "./every/store.ts";

for (const store of await dayStores("conformance")) {
  await describeStore(store, "conformance", () => itConforms(store));
}
