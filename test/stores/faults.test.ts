/** The faults that every store must survive. Each must cause a timely error that names the cause. */
import { describe } from "vitest";
import { itSurvivesBrokenConnections } from "./every/connections.ts";
import { LOCKER_PLACE, testOf } from "./every/kit.ts";
import { itIsSafeInTheMiddle } from "./every/moments.ts";
import { itSurvivesOutages } from "./every/outages.ts";
import { itReportsWrongSettings } from "./every/settings.ts";
import { itLocksOverSlowNetworks } from "./every/slow-networks.ts";
import { allStores, describeStore } from "./every/store.ts";

for (const store of await allStores()) {
  // They share one server, so only those that leave it alone run together.
  await describeStore(store, "faults", () => {
    const test = testOf(store);
    if (store.only !== "the server") {
      describe.concurrent("a connection", () => itSurvivesBrokenConnections(test));
      describe.concurrent("a distant server", () =>
        itLocksOverSlowNetworks(test as never, {
          connect: (address, after) => store.connect({ ...address, place: LOCKER_PLACE }, after),
          hasConnectTimeout: store.hasConnectTimeout,
        }));
      describe.concurrent("a client", () => itReportsWrongSettings(test, store));
    }
    if (store.only === undefined)
      describe("in the middle of a request,", () => itIsSafeInTheMiddle(test, store));
    if (store.only !== "the client") describe("a server", () => itSurvivesOutages(test));
  });
}
