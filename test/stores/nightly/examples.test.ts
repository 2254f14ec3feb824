import { itsExampleRuns } from "../every/example.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("example")) {
  if (store.example !== undefined) await describeStore(store, "example", () => itsExampleRuns(store));
}
