import { itKeepsItsFormat } from "./every/format.js";
import { dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("deployment")) {
  await describeStore(store, "deployment", () => itKeepsItsFormat(store));
}
