/** Every kind of lock under random arrivals, beside an ideal queue. */
import { describe, test } from "vitest";
import { expectToKeepUp, type Network } from "./traffic/keeps-up.js";
import { WORKLOADS } from "./traffic/workloads.js";

const NETWORKS: readonly Network[] = [
  { hosts: 3, servers: 1, roundTripMs: 1, isPolled: false },
  { hosts: 3, servers: 3, roundTripMs: 5, isPolled: true },
  { hosts: 12, servers: 1, roundTripMs: 5, isPolled: false },
  { hosts: 12, servers: 3, roundTripMs: 1, isPolled: false },
];

describe.each(Object.entries(WORKLOADS))("%s", (_, workload) => {
  describe.each([0.3, 0.6, 0.85, "peak"] as const)("at a load of %s", (load) => {
    test.each(NETWORKS)("keeps up with an ideal queue: %j", (network) =>
      expectToKeepUp(workload, load, network, 1 + NETWORKS.indexOf(network)),
    );
  });
});
