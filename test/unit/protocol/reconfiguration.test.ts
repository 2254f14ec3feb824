/** The steps from one set of servers to another. The specification shows why they must meet. */
import { expect, it } from "vitest";
import { majority } from "../../../src/protocol/quorum.js";
import { initialMembership, type Membership, type Voters } from "../../../src/protocol/membership.js";
import { nextMembership } from "../../../src/protocol/reconfiguration.js";

const groups = Array.from({ length: 31 }, (_, i) =>
  ["a", "b", "c", "d", "e"].filter((_id, bit) => ((i + 1) >> bit) & 1),
);

it("all quorums of a set meet those of the next one, and the aim is reached in three steps", () => {
  const meet = (one: Voters, other: Voters): boolean =>
    one.quorum + other.quorum > new Set([...one.ids, ...other.ids]).size;
  for (const from of groups) {
    for (const ids of groups) {
      const wanted = {
        ids,
        quorum: majority(ids.length),
        stopped: new Set<string>(),
        renamed: new Map<string, string>(),
      };
      let set: Membership = {
        ...initialMembership("n", { ids: from, quorum: majority(from.length) }),
        version: 2,
      };
      let steps = 0;
      for (
        let next = nextMembership(set, wanted, "d");
        next !== undefined;
        next = nextMembership(set, wanted, "d")
      ) {
        expect(meet(set, next), `${from.join("")} to ${ids.join("")}`).toBe(true);
        set = next;
        steps++;
      }
      expect(steps).toBeLessThan(4);
      expect(set).toMatchObject({ ids, quorum: majority(ids.length) });
    }
  }
});
