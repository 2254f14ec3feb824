import { itHandsOver } from "./every/waiting.ts";
import { dayStores, describeStore } from "./every/store.ts";

for (const store of await dayStores("waiting")) {
  await describeStore(store, "waiting", () => itHandsOver(store));
}
