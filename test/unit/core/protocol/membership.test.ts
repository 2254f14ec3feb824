/** The rules by which clients and servers agree on the membership. Reconfiguration is in `reconfiguration.test.ts`. */
import { describe, expect, test } from "vitest";
import { InvariantError } from "../../../../src/core/protocol/assert.js";
import {
  isVoter,
  forcedMembership,
  mayInstall,
  afterInstall,
  formatMembership,
  type Membership,
  type InstallEvidence,
} from "../../../../src/core/protocol/membership.js";

const MEMBERSHIP: Membership = {
  deploymentId: "n",
  version: 5,
  changeId: "x",
  ids: ["a", "b", "c"],
  quorum: 2,
  previous: [],
  addresses: {},
};

describe("the vote of a server", () => {
  test("counts if the server is a member and stores exactly the membership that the client uses", () => {
    expect(isVoter(MEMBERSHIP, { ...MEMBERSHIP, self: "a" })).toBe(true);
    expect(isVoter(MEMBERSHIP, { ...MEMBERSHIP, self: "d" })).toBe(false);
    expect(isVoter(MEMBERSHIP, undefined)).toBe(false);
    // Two changes that never met have the same version.
    expect(isVoter(MEMBERSHIP, { ...MEMBERSHIP, changeId: "y", self: "a" })).toBe(false);
  });
});

describe("the stored membership", () => {
  test("is replaced only by a later membership of the same deployment", () => {
    const text = (membership: Membership): string => formatMembership({ ...membership, self: "a" });
    const later = { ...MEMBERSHIP, version: 6 };
    const installed = (...texts: Parameters<typeof afterInstall>): unknown =>
      afterInstall(...texts).membership;
    expect(installed(undefined, text(MEMBERSHIP))).toBe(text(MEMBERSHIP));
    expect(installed(text(MEMBERSHIP), "not a membership")).toBe(text(MEMBERSHIP));
    expect(installed(text(MEMBERSHIP), text(later))).toBe(text(later));
    expect(installed(text(later), text(MEMBERSHIP))).toBe(text(later));
    expect(installed(text(MEMBERSHIP), text({ ...later, deploymentId: "m" }))).toBe(text(MEMBERSHIP));
    // Two changes that never met have the same version.
    expect(installed(text(MEMBERSHIP), text({ ...MEMBERSHIP, changeId: "y" }))).toBe(text(MEMBERSHIP));
  });
});

describe("a server that was bootstrapped again from a stale endpoint list", () => {
  const alone = { ...MEMBERSHIP, deploymentId: "m", version: 2, ids: ["a"], quorum: 1 };
  const text = (membership: Membership): string => formatMembership({ ...membership, self: "a" });

  test("is reclaimed by the larger membership, and never the other way around", () => {
    expect(afterInstall(text(alone), text(MEMBERSHIP))).toEqual({
      membership: text(MEMBERSHIP),
      isReclaimed: true,
    });
    expect(afterInstall(text(MEMBERSHIP), text(alone))).toEqual({
      membership: text(MEMBERSHIP),
      isReclaimed: false,
    });
  });

  test("belongs to a deployment that an operator forced, however small", () => {
    const declared = forcedMembership("m", { ids: ["a"], quorum: 1 }, Date.now());
    expect(afterInstall(text(MEMBERSHIP), text(declared)).isReclaimed).toBe(true);
    expect(afterInstall(text(declared), text(MEMBERSHIP)).isReclaimed).toBe(false);
  });
});

test.each([
  ["two members with one id", { ids: ["a", "a", "b"] }],
  ["a minority as its quorum", { quorum: 1 }],
  ["a quorum that is out of reach", { quorum: 4 }],
  ["version 0", { version: 0 }],
])("a membership with %s is never stored", (_, flaw) => {
  expect(() => formatMembership({ ...MEMBERSHIP, ...flaw, self: "a" })).toThrow(InvariantError);
});

describe("a client installs the membership on an empty server", () => {
  const installs = (id: string, evidence: Partial<InstallEvidence>): boolean =>
    mayInstall(MEMBERSHIP, id, { holdsLease: false, confirmedBy: [], hasWaited: false, ...evidence });

  test("if another member has confirmed it since, or the client holds a lease", () => {
    expect(installs("a", {})).toBe(false);
    expect(installs("a", { holdsLease: true })).toBe(true);
    expect(installs("a", { confirmedBy: ["b"] })).toBe(true);
    expect(installs("a", { confirmedBy: ["a"] })).toBe(false);
  });

  test("never on the word of a non-member, and never on a non-member", () => {
    expect(installs("a", { confirmedBy: ["d"] })).toBe(false);
    expect(installs("d", { holdsLease: true })).toBe(false);
  });
});
