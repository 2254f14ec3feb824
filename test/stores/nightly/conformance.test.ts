import { itConforms } from "../every/conformance.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("conformance")) {
  await describeStore(store, "conformance", () => itConforms(store));
}
