import { itSurvivesOneDifferingOption, loadOptionTable } from "./every/options.js";
import { chosenStores, describeStore } from "./every/store.js";

for (const store of await chosenStores()) {
  const table = await loadOptionTable(store);
  await describeStore(store, "deployment", () => itSurvivesOneDifferingOption(store, table));
}
