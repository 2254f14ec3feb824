import { itSurvivesFaults } from "./every/faults.ts";
import { dayStores, describeStore } from "./every/store.ts";

for (const store of await dayStores("faults")) {
  await describeStore(store, "faults", () => itSurvivesFaults(store));
}
