import { itSurvivesOneDifferingOption, loadOptionTable } from "./every/options.ts";
import { dayStores, describeStore } from "./every/store.ts";

for (const store of await dayStores("deployment")) {
  const table = await loadOptionTable(store);
  await describeStore(store, "deployment", () => itSurvivesOneDifferingOption(store, table));
}
