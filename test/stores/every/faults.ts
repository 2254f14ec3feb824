/** The faults that every store must survive. Each must cause a timely error that names the cause. */
import { describe } from "vitest";
import { itSurvivesBrokenConnections } from "./connections.js";
import { LOCKER_PLACE, testOf } from "./kit.js";
import { itIsSafeInTheMiddle } from "./moments.js";
import { itSurvivesOutages } from "./outages.js";
import { itReportsWrongSettings } from "./settings.js";
import { itLocksOverSlowNetworks } from "./slow-networks.js";
import { type Store } from "./store.js";

/** The tests share one server, so only those that leave it alone run together. */
export function itSurvivesFaults(store: Store): void {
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
