import { itKeepsItsFormat } from "./every/format.ts";
import { dayStores, describeStore } from "./every/store.ts";

for (const store of await dayStores("deployment")) {
  await describeStore(store, "deployment", () => itKeepsItsFormat(store));
}
