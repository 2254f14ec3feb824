import { itSurvivesOneDifferingOption, loadOptionTable } from "../every/options.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("deployment")) {
  const table = await loadOptionTable(store);
  await describeStore(store, "deployment", () => itSurvivesOneDifferingOption(store, table));
}
