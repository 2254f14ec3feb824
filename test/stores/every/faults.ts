/** The faults that every store must survive. Each must cause a timely error that names the cause. */
import { describe } from "vitest";
import { itSurvivesBrokenConnections } from "./connections.ts";
import { LOCKER_PLACE, testOf } from "./kit.ts";
import { itIsSafeInTheMiddle } from "./moments.ts";
import { itSurvivesOutages } from "./outages.ts";
import { itReportsWrongSettings } from "./settings.ts";
import { itLocksOverSlowNetworks } from "./slow-networks.ts";
import { type Store } from "./store.ts";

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
