import { itSurvivesOneDifferingOption, loadOptionTable } from "./every/options.js";
import { dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("deployment")) {
  const table = await loadOptionTable(store);
  await describeStore(store, "deployment", () => itSurvivesOneDifferingOption(store, table));
}
