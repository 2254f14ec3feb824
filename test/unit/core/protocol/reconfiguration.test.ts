/** The steps from one membership to another. The specification shows why their quorums must intersect. */
import { describe, expect, test } from "vitest";
import { majority } from "../../../../src/core/protocol/quorum.js";
import { initialMembership, type Membership, type Voters } from "../../../../src/core/protocol/membership.js";
import {
  nextMembership,
  reconfigurationPhase,
  wasInterrupted,
  type ReconfigurationState,
  type TargetMembership,
} from "../../../../src/core/protocol/reconfiguration.js";

const groups = Array.from({ length: 31 }, (_, i) =>
  ["a", "b", "c", "d", "e"].filter((_id, bit) => ((i + 1) >> bit) & 1),
);

/**
 * Whether some quorum of `next` misses a lease of `current`. Stopped servers may have voted for that lease,
 * but vote no more.
 */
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

const ABC: Membership = { ...initialMembership("n", { ids: ["a", "b", "c"], quorum: 2 }), version: 5 };

describe("the next step", () => {
  function stepTo(list: string, more: Partial<TargetMembership> = {}, current = ABC): Membership | undefined {
    const target = {
      ids: list.split(""),
      quorum: majority(list.length),
      stopped: new Set<string>(),
      addresses: {},
    };
    return nextMembership(current, { ...target, ...more }, "x");
  }

  test("to other servers is a joint membership with the smallest safe quorum", () => {
    expect(stepTo("fed")).toEqual({
      ...ABC,
      version: 6,
      changeId: "x",
      ids: "abcdef".split(""),
      quorum: 5,
      previous: [ABC.ids],
    });
  });

  test("first removes the stopped servers, unless none would be left", () => {
    expect(stepTo("abd", { stopped: new Set("c") })).toMatchObject({ ids: ["a", "b"], quorum: 2 });
    expect(stepTo("d", { stopped: new Set("abc") })).toMatchObject({ ids: ["d"], quorum: 1 });
  });

  test("records a new address, and keeps the ids", () => {
    expect(stepTo("abc", { addresses: { b: "z" } })).toMatchObject({ ids: ABC.ids, addresses: { b: "z" } });
  });

  test("remembers the servers that were removed earlier, unless they return", () => {
    const current = { ...ABC, previous: [["a", "d", "e"]] };
    expect(stepTo("abcd", {}, current)?.previous).toEqual([["e"], ABC.ids]);
  });
});

test.each<[string, boolean, Partial<Membership>, boolean]>([
  ["a step is pending", true, {}, true],
  ["the quorum is a joint one", true, { quorum: 3, previous: [["a"]] }, false],
  ["the quorum has been larger since the bootstrap", false, { quorum: 3 }, false],
  ["the target's quorum is reached", false, { previous: [["a"]] }, false],
])("if %s, a change was interrupted: %s", (_, expected, change, hasPending) => {
  expect(wasInterrupted({ ...ABC, ...change }, hasPending, 2)).toBe(expected);
});

test.each<[string, Partial<ReconfigurationState>, object]>([
  ["switches once the membership has lasted for a quarantine", {}, { kind: "switch", next: ABC }],
  ["waits until then", { stableForMs: 999.5 }, { kind: "wait", waitMs: 1 }],
  ["waits until the new members can vote", { nextQuarantinedForMs: 70 }, { kind: "wait", waitMs: 70 }],
  ["lets the servers save each step", { isSaving: true }, { kind: "save" }],
  ["doesn't wait after the last step", { next: undefined, stableForMs: 0 }, { kind: "done" }],
])("a command %s", (_, change, phase) => {
  const state = {
    next: ABC,
    stableForMs: 1_000,
    quarantineMs: 1_000,
    nextQuarantinedForMs: 0,
    isSaving: false,
  };
  expect(reconfigurationPhase({ ...state, ...change })).toEqual(phase);
});
