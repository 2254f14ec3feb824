/**
 * Real clusters of three members, whose leader is killed, frozen and isolated. Hosts have default settings.
 */
import { expect, test } from "vitest";
import { figure } from "../../support/kit.js";
import { describeWithServers } from "../../support/servers/needs.js";
import { addToSummary } from "../../support/summary.js";
import { bringPorcupine } from "../porcupine.js";
import { canBuildNetwork, CLUSTERS, FAULTS, play } from "./play.mjs";

/**
 * A default lease has at least 25 seconds left, and needs a moment to be renewed. Consul and MongoDB
 * occasionally take longer than that to recover, which no client could hide.
 */
const MAX_SURVIVABLE_OUTAGE_MS = 24_000;

const porcupine = await bringPorcupine();
if ("missing" in porcupine) addToSummary("skipped", porcupine.missing);
const hasNetwork = canBuildNetwork();
if (!hasNetwork) addToSummary("skipped", "the clusters need Linux, root and iproute2");

await describeWithServers(CLUSTERS, "a cluster of three", (server) => {
  test.runIf(hasNetwork)(
    "when its leader fails, a lock has one holder, no lease is lost, and locking resumes",
    async () => {
      const { folder, violations, lost, quarantines, pauses } = await play(server, FAULTS);

      for (const { fault, outageMs, oursMs } of pauses) {
        const what = `${server}, leader ${fault}`;
        figure(what, `outage ${listOf([outageMs])}; our pauses: ${listOf(oursMs)}`);
        if (outageMs > MAX_SURVIVABLE_OUTAGE_MS)
          addToSummary("skipped", `${what}: the outage was too long to require that leases survive`);
      }
      const independent = "missing" in porcupine ? [] : await porcupine(folder);
      expect([...independent, ...violations]).toEqual([]);
      expect(lost.filter(({ outageMs }) => outageMs <= MAX_SURVIVABLE_OUTAGE_MS)).toEqual([]);
      expect(quarantines).toBe(0);
    },
  );
});

function listOf(timesMs: readonly number[]): string {
  return `${timesMs.map(Math.round).join(", ")} ms`;
}
