import { expect, test } from "vitest";
import { graceMs, hasSuspectLocks, type Replier } from "../../../../src/core/protocol/split-brain.js";
import { initialMembership } from "../../../../src/core/protocol/membership.js";

const OURS = initialMembership("ours", { ids: ["a"], quorum: 1 });
const MEMBER: Replier = {
  isQuarantined: false,
  isMember: true,
  deploymentId: "ours",
  deploymentBefore: undefined,
};

test.each<[string, boolean, Partial<Replier>]>([
  ["a member", false, {}],
  ["an empty member", false, { deploymentId: undefined }],
  ["a member that another deployment has taken", true, { deploymentId: "theirs" }],
  ["another deployment's server", false, { deploymentId: "theirs", isMember: false }],
  ["a member that has restarted from a snapshot", false, { isQuarantined: true, deploymentBefore: "ours" }],
  ["a member that we have reclaimed", true, { isQuarantined: true }],
  [
    "a member that was reclaimed from us",
    true,
    { isQuarantined: true, deploymentId: "theirs", deploymentBefore: "ours" },
  ],
])("the locks on %s are suspect: %s", (_, isSuspect, change) => {
  expect(hasSuspectLocks({ ...MEMBER, ...change }, OURS)).toBe(isSuspect);
});

test("a client without a membership suspects the locks on every quarantined server", () => {
  for (const deploymentId of ["ours", undefined])
    expect(hasSuspectLocks({ ...MEMBER, isQuarantined: true, deploymentId }, undefined)).toBe(true);
});

test.each([
  ["as long again as the quorum took", 20, [], 20],
  ["at least 5 ms", 1, [], 5],
  ["until a new connection's reply is overdue", 20, [70], 70],
  ["at most half of the time that is left", 20, [900], 100],
])("an attempt waits for the other members %s", (_, tookMs, overdueInMs, expectedMs) => {
  expect(graceMs({ tookMs, overdueInMs, leftMs: 200 })).toBe(expectedMs);
});
