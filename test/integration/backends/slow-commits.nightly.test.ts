/** Every store with a disk keeps locking while its commits are slow. `bench/slowdowns` describes the load. */
import { expect, test } from "vitest";
import { STORES } from "../../../bench/slowdowns/catalog.mjs";
import { measureOnSlowDisk } from "../../../bench/slowdowns/on-slow-disk.mjs";
import { hasPrograms } from "../../support/servers/has-programs.js";
import { describeWithServer } from "../../support/servers/needs.js";

const OTHER_CONDITIONS: Readonly<Record<string, string>> = {
  // It stops serving while it flushes each deletion. With commits of 1.5 s, no lock works on it for long.
  etcd: "commits of 400 ms",
  // Its attempts take a single commit.
  "Redis, durable": "commits of 3 s",
};
/** On these, slow commits look like a backlog, until the locker has seen that pausing doesn't help. */
const READS_WAIT = new Set(["Consul", "ZooKeeper", "Redis, durable"]);

for (const [store, how] of Object.entries(STORES)) {
  if (!("server" in how)) continue;
  const condition = OTHER_CONDITIONS[store] ?? "commits of 1.5 s";
  const adaptMs = READS_WAIT.has(store) ? 180_000 : 12_000;
  await describeWithServer(how.server, store, () => {
    test.runIf(hasPrograms("cc"))(`keeps up with a plain lock under ${condition}`, async () => {
      const { outcomes } = await measureOnSlowDisk({
        store,
        conditions: [condition],
        adaptMs,
        forMs: adaptMs + 24_000,
        // A gradual slowdown is the hardest to tell from a backlog.
        leadInCommitMs: 150,
      });
      const [{ ours, plain, lostLeases, handOvers, overlaps } = expect.fail()] = outcomes;
      expect(ours).toBeGreaterThan(0.4 * plain);
      expect(handOvers).toBeGreaterThan(0);
      expect({ lostLeases, overlaps }).toEqual({ lostLeases: 0, overlaps: 0 });
    });
  });
}
