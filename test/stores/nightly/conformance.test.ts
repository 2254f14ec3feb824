import { itConforms } from "../every/conformance.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("conformance")) {
  await describeStore(store, "conformance", () => itConforms(store));
}
