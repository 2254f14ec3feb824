import { itLetsScriptsExitDespiteFaults } from "../every/exit.js";
import { chosenStores, describeStore } from "../every/store.js";

for (const store of await chosenStores()) {
  await describeStore(store, "deployment", () => itLetsScriptsExitDespiteFaults(store));
}
