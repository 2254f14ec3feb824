import { itSurvivesFaults } from "./every/faults.js";
import { dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("faults")) {
  await describeStore(store, "faults", () => itSurvivesFaults(store));
}
