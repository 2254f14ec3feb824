import { itsExampleRuns } from "./every/example.ts";
import { dayStores, describeStore } from "./every/store.ts";

for (const store of await dayStores("example")) {
  if (store.example !== undefined) await describeStore(store, "example", () => itsExampleRuns(store));
}
