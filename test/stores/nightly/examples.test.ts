import { itsExampleRuns } from "../every/example.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("example")) {
  if (store.example !== undefined) await describeStore(store, "example", () => itsExampleRuns(store));
}
