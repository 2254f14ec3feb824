import { itKeepsNoRequestAlive } from "../every/async-context.js";
import { itSharesLocksWithTheCli } from "../every/deployment.js";
import { itLetsScriptsExit } from "../every/exit.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("deployment")) {
  await describeStore(store, "deployment", () => {
    itSharesLocksWithTheCli(store);
    itKeepsNoRequestAlive(store);
    itLetsScriptsExit(store);
  });
}
