import { itKeepsNoRequestAlive } from "../every/async-context.ts";
import { itSharesLocksWithTheCli } from "../every/deployment.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("deployment")) {
  await describeStore(store, "deployment", () => {
    itSharesLocksWithTheCli(store);
    itKeepsNoRequestAlive(store);
  });
}
