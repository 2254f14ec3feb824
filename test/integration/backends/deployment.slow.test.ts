/** The library and the CLI on the same server, as they are deployed side by side. */
import { expect } from "vitest";
import { loadConfig } from "../../../src/config/index.js";
import type { Locker } from "../../../src/index.js";
import { initServers } from "../../support/init-servers.js";
import { test, type Kit } from "../../support/kit.js";
import { chosenStores, describeStore, start, type Store } from "./every/store.js";
import { itKeepsNoRequestAlive } from "./every/async-context.js";
import { itLetsScriptsExit } from "./every/exit.js";

/** A locker as the CLI makes it. */
async function configured(url: string, { after, locker }: Pick<Kit, "after" | "locker">): Promise<Locker> {
  const config = await loadConfig({ file: false, env: {}, backends: [url] });
  after(() => config.close());
  return locker(config.options);
}

function itSharesLocksWithTheCli(store: Store): void {
  test.for(store.urlEndings ?? [""])(
    "a client built from a URL and loadConfig with the same URL exclude each other (ending %j)",
    async (ending, { after, locker }) => {
      const server = await start(store);
      after(() => server.stop());
      const url = `${server.url}${ending}`;
      await initServers([url]);
      const service = locker({
        backends: [store.fromUrl?.(url, after) ?? expect.fail("the store has no fromUrl")],
      });
      const command = await configured(url, { after, locker });

      for (const [first, second, key] of [
        [service, command, "invoices"],
        [command, service, "backup"],
      ] as const) {
        const lease = await first.acquire(key, { keepAlive: true });
        await expect(second.acquire(key, { waitMs: 0 })).rejects.toMatchObject({ code: "LOCK_HELD" });
        await lease.release();
      }
    },
  );
}

for (const store of await chosenStores()) {
  await describeStore(store, "deployment", () => {
    itSharesLocksWithTheCli(store);
    itKeepsNoRequestAlive(store);
    itLetsScriptsExit(store);
  });
}
