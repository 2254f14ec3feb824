import { itConforms } from "./every/conformance.js";
import { chosenStores, describeStore } from "./every/store.js";

for (const store of await chosenStores()) {
  await describeStore(store, "conformance", () => itConforms(store));
}
