/**
 * The rules by which clients and servers agree on the membership. Reconfiguration is in
 * `reconfiguration.test.ts`.
 */
import { describe, expect, test } from "vitest";
import { InvariantError } from "../../../../src/core/protocol/assert.js";
import {
  isVoter,
  forcedMembership,
  mayInstall,
  afterInstall,
  formatMembership,
  brokenMembershipInvariantOf,
  completed,
  formerIds,
  initialMembership,
  isBootstrapped,
  isForced,
  isForcedAfter,
  isNewer,
  mayReclaim,
  parseMembership,
  upgradeFor,
  withAddresses,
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

const BOOTSTRAPPING: Membership = { ...MEMBERSHIP, version: 1 };
const OF_ONE: Membership = { ...MEMBERSHIP, deploymentId: "m", ids: ["a"], quorum: 1 };
const textOf = (membership: Membership, self = "a"): string => formatMembership({ ...membership, self });

test("a membership with former members and addresses survives formatting and parsing", () => {
  const stored = { ...MEMBERSHIP, self: "a", previous: [["d"], ["a", "ee"]], addresses: { b: "yy", a: "z" } };
  const text = "n/5.x/a/a.b.c/2/was:d/was:a.ee/a=z.b=yy";
  expect([formatMembership(stored), parseMembership(text)]).toEqual([text, stored]);
  expect(parseMembership(textOf(MEMBERSHIP))).toEqual({ ...MEMBERSHIP, self: "a" });
  expect(formerIds(stored)).toEqual(["d", "ee"]);
});

test("a membership keeps the addresses of its current and former members, unless they equal the ids", () => {
  const before = { ...MEMBERSHIP, previous: [["d"]], addresses: { b: "y", d: "w" } };
  expect(withAddresses(before, { a: "z", b: "b", stranger: "v" }).addresses).toEqual({ a: "z", d: "w" });
});

test("half of the members are no quorum", () => {
  expect(brokenMembershipInvariantOf({ ...BOOTSTRAPPING, ids: ["a", "b"], quorum: 1 })).toBe(
    "any two quorums share a server",
  );
  expect(brokenMembershipInvariantOf(BOOTSTRAPPING)).toBeUndefined();
});

describe("a bootstrap", () => {
  const copiesOf = (membership: Membership, ids: string) =>
    ids.split("").map((self) => ({ ...membership, self }));

  test("is complete at once on one server only", () => {
    expect(isBootstrapped(initialMembership("n", OF_ONE))).toBe(true);
    expect(initialMembership("n", MEMBERSHIP)).toEqual({ ...BOOTSTRAPPING, changeId: "0" });
  });

  test("is completed by its members alone, and a later version stays as it is", () => {
    expect(isBootstrapped(completed(BOOTSTRAPPING, copiesOf(BOOTSTRAPPING, "abc")))).toBe(true);
    expect(isBootstrapped(completed(BOOTSTRAPPING, copiesOf(BOOTSTRAPPING, "abd")))).toBe(false);
    expect(completed(MEMBERSHIP, copiesOf(MEMBERSHIP, "abc"))).toEqual(MEMBERSHIP);
  });

  test.each([true, false])("is resumed on an empty server only after its quarantine: %s", (hasWaited) => {
    expect(mayInstall(BOOTSTRAPPING, "a", { holdsLease: true, confirmedBy: [], hasWaited })).toBe(hasWaited);
  });
});

const RESPELLED: Membership = { ...MEMBERSHIP, ids: ["d", "e", "f"] };

test.each<[string, boolean, Membership]>([
  ["itself", false, MEMBERSHIP],
  ["a spelling whose ids sort later", true, RESPELLED],
  ["a spelling whose ids sort earlier", false, { ...MEMBERSHIP, ids: ["0", "1", "2"], quorum: 3 }],
  ["the same with a larger quorum", true, { ...MEMBERSHIP, quorum: 3 }],
  ["a later version, however it is spelled", false, { ...RESPELLED, version: 6 }],
  ["another deployment", false, { ...RESPELLED, deploymentId: "m" }],
])("a membership replaces %s: %s", (_, expected, other) => {
  expect(isNewer(MEMBERSHIP, other)).toBe(expected);
});

test.each<[string, Membership, string, object | undefined]>([
  ["is up to date gets nothing", MEMBERSHIP, "a", undefined],
  [
    "has an earlier step keeps its id",
    { ...RESPELLED, version: 4, changeId: "w" },
    "a",
    { ...MEMBERSHIP, self: "d" },
  ],
  ["has an earlier version keeps its id", { ...MEMBERSHIP, version: 4 }, "a", { ...MEMBERSHIP, self: "d" }],
  ["has another spelling gets our id", RESPELLED, "a", { ...MEMBERSHIP, self: "a" }],
  ["has another spelling, and is unknown to us, gets nothing", RESPELLED, "z", undefined],
  ["is unknown to us only gets our version", { ...RESPELLED, version: 4 }, "z", { ...RESPELLED, self: "d" }],
])("a server that %s", (_, stored, knownAs, upgrade) => {
  expect(upgradeFor({ ...stored, self: "d" }, MEMBERSHIP, ["y", knownAs])).toEqual(upgrade);
});

test("a forced deployment overrules an ordinary one, and one that was forced in an earlier second", () => {
  const forcedAt = (id: string, wallMs: number): Membership => forcedMembership(id, OF_ONE, wallMs);
  const forced = forcedAt("f", 2e12);
  expect([forced, forcedAt("f", 0), MEMBERSHIP, undefined].map(isForced)).toEqual([true, true, false, false]);
  expect([MEMBERSHIP, forcedAt("g", 2e12 - 1)].map((other) => isForcedAfter(forced, other))).toEqual([
    true,
    true,
  ]);
  expect(isForcedAfter(forcedAt("g", 2e12 + 999), forced)).toBe(false);
  expect(isForcedAfter(forced, forcedAt("f", 0))).toBe(false);
});

test.each<[string, Membership, Membership | undefined]>([
  ["is empty", MEMBERSHIP, undefined],
  ["stores the same deployment", MEMBERSHIP, { ...OF_ONE, deploymentId: "n" }],
  ["an unfinished bootstrap wants", BOOTSTRAPPING, OF_ONE],
])("a server that %s isn't reclaimed", (_, membership, stored) => {
  expect(mayReclaim(membership, "a", stored)).toBe(false);
});

test("a server keeps its own id when it gets the next step, but not when it gets another spelling", () => {
  const next = { ...MEMBERSHIP, version: 6, changeId: "y" };
  expect(afterInstall(textOf(MEMBERSHIP, "b"), textOf(next))).toEqual({
    membership: textOf(next, "b"),
    isReclaimed: false,
  });
  expect(afterInstall(textOf(RESPELLED, "d"), textOf(MEMBERSHIP)).membership).toBe(textOf(MEMBERSHIP));
});

test("a server gives up a leftover, whatever its rank", () => {
  const leftover = textOf(MEMBERSHIP);
  expect(afterInstall(leftover, textOf(OF_ONE), leftover)).toEqual({
    membership: textOf(OF_ONE),
    isReclaimed: true,
  });
});
