import { itKeepsNoRequestAlive } from "./every/async-context.js";
import { itSharesLocksWithTheCli } from "./every/deployment.js";
import { itLetsScriptsExit } from "./every/exit.js";
import { dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("deployment")) {
  await describeStore(store, "deployment", () => {
    itSharesLocksWithTheCli(store);
    itKeepsNoRequestAlive(store);
    itLetsScriptsExit(store);
  });
}
