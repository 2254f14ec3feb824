import { expect, test } from "vitest";
import { lockVerdict } from "../../../../src/core/protocol/lock-verdict.js";
import { majority, withoutSpares } from "../../../../src/core/protocol/quorum.js";
import { lockOf, sightingOf } from "./sightings.js";

test.each([
  ["aa?", "held"],
  ["a.?", "presumed"],
  ["a.q", "presumed"],
  ["ab?", "presumed"],
  ["..?", "free"],
  ["a..", "free"],
  ["ab.", "free"],
  ["a??", "unknown"],
  [".q?", "unknown"],
  // Half of the members leave nobody a quorum, but only a quorum would show that the membership has changed.
  ["..??", "unknown"],
])("%s is %s", (letters, kind) => {
  const rule = withoutSpares(letters.length, majority(letters.length));
  expect(lockVerdict(letters.split("").map(sightingOf), rule).kind).toBe(kind);
});

test("a holder is reported with its token, and with the time for which a quorum keeps its lock", () => {
  expect(lockVerdict([lockOf(4n, 5n, 30), lockOf(5n, 5n, 20)], withoutSpares(2, 2))).toEqual({
    kind: "held",
    holder: { owner: "a", token: 5n, fence: 5n, remainingMs: 20 },
  });
});

test("each presumed holder is reported once", () => {
  const holderOf = (owner: string) => ({ owner, token: undefined, fence: 1n, remainingMs: 100 });
  expect(lockVerdict("aab??".split("").map(sightingOf), withoutSpares(5, 3))).toEqual({
    kind: "presumed",
    holders: [holderOf("a"), holderOf("b")],
  });
});
