import { itHandsOver } from "./every/waiting.js";
import { dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("waiting")) {
  await describeStore(store, "waiting", () => itHandsOver(store));
}
