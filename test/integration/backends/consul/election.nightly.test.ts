/**
 * A long election, played by a frozen server. `test/chaos/clusters` has real ones, but their length is
 * random.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { eventually } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { backendOn, test } from "./kit.js";

const ELECTION_MS = 23_000;
/**
 * With the usual timing, the first renewal is due soon after this. That is the worst moment to lose the
 * leader.
 */
const BEFORE_RENEWAL_MS = 8_000;

await describeWithServer("consul-1.7", "a lease with default settings", () => {
  test("survives an election that takes a second round", async ({ consulServer, locker }) => {
    const server = await consulServer();
    const lease = await locker({ backends: [backendOn(server)] }).acquire("job");
    await sleep(BEFORE_RENEWAL_MS);

    await server.freeze();
    await sleep(ELECTION_MS);
    await server.thaw();

    await eventually(
      "it is renewed or lost",
      async () => lease.signal.aborted || lease.remainingMs > ELECTION_MS,
    );
    expect(lease.signal.reason).toBeUndefined();
  });
});
