import { expect, test } from "vitest";
import { lockVerdict } from "../../../../src/core/protocol/lock-verdict.js";
import { majority } from "../../../../src/core/protocol/quorum.js";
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
  ["..??", "unknown"],
])("%s is %s", (letters, kind) => {
  const quorum = majority(letters.length);
  expect(lockVerdict(letters.split("").map(sightingOf), quorum).kind).toBe(kind);
});

test("a holder is reported with its token, and with the time for which a quorum keeps its lock", () => {
  expect(lockVerdict([lockOf(4n, 5n, 30), lockOf(5n, 5n, 20)], 2)).toEqual({
    kind: "held",
    holder: { owner: "a", token: 5n, fence: 5n, remainingMs: 20 },
  });
});

test("each presumed holder is reported once", () => {
  const holderOf = (owner: string) => ({ owner, token: undefined, fence: 1n, remainingMs: 100 });
  expect(lockVerdict("aab??".split("").map(sightingOf), 3)).toEqual({
    kind: "presumed",
    holders: [holderOf("a"), holderOf("b")],
  });
});
