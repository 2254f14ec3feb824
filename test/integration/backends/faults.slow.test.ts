/** The faults that every store must survive. Each must cause a timely error that names the cause. */
import { describe } from "vitest";
import { itSurvivesBrokenConnections } from "./every/connections.js";
import { LOCKER_PLACE, testOf } from "./every/kit.js";
import { itIsSafeInTheMiddle } from "./every/moments.js";
import { itSurvivesOutages } from "./every/outages.js";
import { itReportsWrongSettings } from "./every/settings.js";
import { itLocksOverSlowNetworks } from "./every/slow-networks.js";
import { chosenStores, describeStore, type Store } from "./every/store.js";

/** The tests share one server, so only those that leave it alone run together. */
function itSurvivesFaults(store: Store): void {
  const test = testOf(store);
  if (store.only !== "the server") {
    describe.concurrent("a connection", () => itSurvivesBrokenConnections(test, store));
    describe.concurrent("a distant server", () =>
      itLocksOverSlowNetworks(test as never, {
        connect: (address, after) => store.connect({ ...address, place: LOCKER_PLACE }, after),
        hasConnectTimeout: store.hasConnectTimeout,
      }));
    describe.concurrent("a client", () => itReportsWrongSettings(test, store));
  }
  if (store.only === undefined)
    describe("in the middle of a request,", () => itIsSafeInTheMiddle(test, store));
  if (store.only !== "the client") describe("a server", () => itSurvivesOutages(test, store));
}

for (const store of await chosenStores()) {
  await describeStore(store, "faults", () => itSurvivesFaults(store));
}
