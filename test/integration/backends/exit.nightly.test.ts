import { itLetsScriptsExitDespiteFaults } from "./every/exit.js";
import { chosenStores, describeStore } from "./every/store.js";

for (const store of await chosenStores()) {
  // A file has no network.
  if (store.server === undefined) continue;
  await describeStore(store, "deployment", () => itLetsScriptsExitDespiteFaults(store));
}
