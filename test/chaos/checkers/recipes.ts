/** The promises of recipes that those of their single locks do not contain. They rest on exclusion. */
import type { History, Violation } from "../history.js";

/** No reader overlaps a writer. Writers are leases on the same key. */
export function checkReaders({ judged, leases, reads }: History): readonly Violation[] {
  if (!judged.exclusion) return [];
  return reads.flatMap(({ client, key, fromMs, untilMs }) => {
    const writer = leases.find(
      (lease) => lease.key === key && lease.acquiredMs < untilMs && fromMs < lease.heldUntilMs,
    );
    if (writer === undefined) return [];
    const read = `${client} read ${key} from ${fromMs.toFixed(3)} to ${untilMs.toFixed(3)} ms`;
    return [{ checker: "readers", what: `${read}, while lease ${writer.lease} wrote` }];
  });
}
