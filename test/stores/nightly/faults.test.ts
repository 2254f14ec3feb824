import { itSurvivesFaults } from "../every/faults.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("faults")) {
  await describeStore(store, "faults", () => itSurvivesFaults(store));
}
