import { itsExampleRuns } from "./every/example.js";
import { chosenStores, describeStore } from "./every/store.js";

for (const store of await chosenStores()) {
  if (store.example !== undefined) await describeStore(store, "example", () => itsExampleRuns(store));
}
