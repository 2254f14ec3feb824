/**
 * How long locking pauses when a cluster of three loses its leader. `test/chaos/clusters` has the scenario.
 */
import { canBuildNetwork, CLUSTERS, FAULTS, play } from "../../test/chaos/clusters/play.mjs";

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function clusters(tools) {
  if (!canBuildNetwork()) throw new Error("the clusters need Linux, root and iproute2");

  const rows = [];
  for (const [server, store] of Object.entries(CLUSTERS).slice(0, tools.quick ? 1 : undefined)) {
    const { version, pauses, lost } = await play(server, tools.quick ? FAULTS.slice(0, 1) : FAULTS);
    tools.versions.add(`${store} ${version}`);
    tools.progress(store);
    for (const { fault, outageMs, oursMs, etcd3Ms } of pauses) {
      const leasesLost = lost.filter((loss) => loss.fault === fault).length;
      rows.push([
        store,
        fault,
        outageMs / 1_000,
        longestSeconds(oursMs),
        longestSeconds(etcd3Ms),
        leasesLost,
      ]);
    }
  }

  return {
    columns: [
      "store",
      "the leader is",
      "outage, s",
      "our pause, s",
      "pause of etcd3's lock, s",
      "leases lost",
    ],
    rows,
  };
}

function longestSeconds(timesMs) {
  return timesMs.length === 0 ? null : Math.max(...timesMs) / 1_000;
}
