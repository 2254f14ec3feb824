/** The steps from one membership to another. The specification shows why their quorums must intersect. */
import { expect, test } from "vitest";
import { majority } from "../../../../src/core/protocol/quorum.js";
import { initialMembership, type Membership, type Voters } from "../../../../src/core/protocol/membership.js";
import { nextMembership } from "../../../../src/core/protocol/reconfiguration.js";

const groups = Array.from({ length: 31 }, (_, i) =>
  ["a", "b", "c", "d", "e"].filter((_id, bit) => ((i + 1) >> bit) & 1),
);

/** Whether some quorum of `next` misses a lease of `current`. Stopped servers may have voted for that lease, but vote no more. */
function mayMissLease(current: Voters, next: Voters, stopped: readonly string[]): boolean {
  const quorumsOf = ({ ids, quorum }: Voters): readonly string[][] =>
    groups.filter((group) => group.length === quorum && group.every((id) => ids.includes(id)));
  const isRunning = (id: string): boolean => !stopped.includes(id);

  // A lease on stopped servers alone is only protected by the wait between the steps.
  const leases = quorumsOf(current).filter((lease) => lease.some(isRunning));
  const rivals = quorumsOf(next).filter((rival) => rival.every(isRunning));
  return leases.some((lease) => rivals.some((rival) => !rival.some((id) => lease.includes(id))));
}

/** Every change among five servers, with every choice of the leaving ones that have stopped. */
const changes = groups.flatMap((from) =>
  groups.flatMap((ids) =>
    [[], ...groups]
      .filter((stopped) => stopped.every((id) => from.includes(id) && !ids.includes(id)))
      .map((stopped) => ({ from, ids, stopped })),
  ),
);

test("the quorums of consecutive memberships intersect, and the target is reached in a few steps", () => {
  for (const { from, ids, stopped } of changes) {
    const change = `${from.join("")} to ${ids.join("")}, stopped: ${stopped.join("")}`;
    const target = { ids, quorum: majority(ids.length), stopped: new Set(stopped), addresses: {} };
    let membership: Membership = {
      ...initialMembership("n", { ids: from, quorum: majority(from.length) }),
      version: 2,
    };
    for (let steps = 1; ; steps++) {
      const next = nextMembership(membership, target, "d");
      if (next === undefined) break;
      expect(mayMissLease(membership, next, stopped), change).toBe(false);
      expect(steps, change).toBeLessThan(4);
      membership = next;
    }
    expect(membership).toMatchObject({ ids, quorum: majority(ids.length) });
  }
});
