/** The conditions of every write, on one server of each kind. A volatile Redis has conditions that a durable one lacks. */
import { afterAll, beforeAll, describe } from "vitest";
import { describeWithServer } from "../tools/servers/needs.js";
import { itChecksConditions } from "./every/conditions.js";
import { chosenStores, start, type Running } from "./every/store.js";

const stores = await chosenStores();
for (const store of stores) {
  if (store !== stores.find(({ kind }) => kind === store.kind) && store.variant !== "volatile") continue;

  const title = `${store.kind}: conditions${store.variant === undefined ? "" : `, ${store.variant}`}`;
  const define = (): void => {
    let server: Running;
    beforeAll(async () => void (server = await start(store)));
    afterAll(() => server?.stop());
    itChecksConditions(store, () => server);
  };
  if (store.server === undefined) describe(title, define);
  else await describeWithServer(store.server, title, define);
}
