import { itKeepsItsFormat } from "../every/format.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("deployment")) {
  await describeStore(store, "deployment", () => itKeepsItsFormat(store));
}
