import { itsExampleRuns } from "./every/example.js";
import { dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("example")) {
  if (store.example !== undefined) await describeStore(store, "example", () => itsExampleRuns(store));
}
