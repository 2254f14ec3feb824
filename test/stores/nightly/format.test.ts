import { itKeepsItsFormat } from "../every/format.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("deployment")) {
  await describeStore(store, "deployment", () => itKeepsItsFormat(store));
}
