import { itSurvivesFaults } from "../every/faults.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("faults")) {
  await describeStore(store, "faults", () => itSurvivesFaults(store));
}
