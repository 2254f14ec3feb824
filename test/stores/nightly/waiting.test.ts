import { itHandsOver } from "../every/waiting.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("waiting")) {
  await describeStore(store, "waiting", () => itHandsOver(store));
}
