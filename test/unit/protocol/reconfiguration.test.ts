/** The steps from one membership to another. The specification shows why their quorums must intersect. */
import { expect, it } from "vitest";
import { majority } from "../../../src/protocol/quorum.js";
import { initialMembership, type Membership, type Voters } from "../../../src/protocol/membership.js";
import { nextMembership } from "../../../src/protocol/reconfiguration.js";

const groups = Array.from({ length: 31 }, (_, i) =>
  ["a", "b", "c", "d", "e"].filter((_id, bit) => ((i + 1) >> bit) & 1),
);

it("the quorums of consecutive memberships intersect, and the target is reached in three steps", () => {
  const quorumsIntersect = (one: Voters, other: Voters): boolean =>
    one.quorum + other.quorum > new Set([...one.ids, ...other.ids]).size;
  for (const from of groups) {
    for (const ids of groups) {
      const target = {
        ids,
        quorum: majority(ids.length),
        stopped: new Set<string>(),
        addresses: {},
      };
      let membership: Membership = {
        ...initialMembership("n", { ids: from, quorum: majority(from.length) }),
        version: 2,
      };
      let steps = 0;
      for (
        let next = nextMembership(membership, target, "d");
        next !== undefined;
        next = nextMembership(membership, target, "d")
      ) {
        expect(quorumsIntersect(membership, next), `${from.join("")} to ${ids.join("")}`).toBe(true);
        membership = next;
        steps++;
      }
      expect(steps).toBeLessThan(4);
      expect(membership).toMatchObject({ ids, quorum: majority(ids.length) });
    }
  }
});
