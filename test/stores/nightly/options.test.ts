import { itSurvivesOneDifferingOption, loadOptionTable } from "../every/options.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("deployment")) {
  const table = await loadOptionTable(store);
  await describeStore(store, "deployment", () => itSurvivesOneDifferingOption(store, table));
}
