import { itKeepsNoRequestAlive } from "./every/async-context.ts";
import { itSharesLocksWithTheCli } from "./every/deployment.ts";
import { dayStores, describeStore } from "./every/store.ts";

for (const store of await dayStores("deployment")) {
  await describeStore(store, "deployment", () => {
    itSharesLocksWithTheCli(store);
    itKeepsNoRequestAlive(store);
  });
}
