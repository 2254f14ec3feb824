import { itHandsOver } from "../every/waiting.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("waiting")) {
  await describeStore(store, "waiting", () => itHandsOver(store));
}
