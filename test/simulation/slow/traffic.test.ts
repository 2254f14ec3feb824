/** A sample of `nightly/traffic.test.ts`. */
import { test } from "vitest";
import { expectToKeepUp } from "../traffic/keeps-up.js";
import { WORKLOADS } from "../traffic/workloads.js";

test.each([
  ["one key", 3],
  ["8 permits with brief holds", 12],
  ["50 permits", 3],
  ["3 of 100 keys", 3],
  ["1% writes with brief holds", 3],
] as const)("keeps up with an ideal queue: %s, on %i hosts", (name, hosts) =>
  expectToKeepUp(WORKLOADS[name], 0.85, { hosts, servers: 1, roundTripMs: 5, isPolled: false }),
);
