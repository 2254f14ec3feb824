/** The rules by which programs and servers agree on who decides. Those of a change are in `reconfiguration.test.ts`. */
import { describe, expect, it } from "vitest";
import { InvariantError } from "../../../src/protocol/assert.js";
import {
  isVoter,
  forcedMembership,
  mayInstall,
  afterInstall,
  formatMembership,
  witnessesNeeded,
  type Membership,
  type Witness,
} from "../../../src/protocol/membership.js";

const SET: Membership = {
  deploymentId: "n",
  version: 5,
  changeId: "x",
  ids: ["a", "b", "c"],
  quorum: 2,
  previous: [],
};

describe("the vote of a server", () => {
  it("counts if it stores the very set by which the program counts, and is in it", () => {
    expect(isVoter(SET, { ...SET, self: "a" })).toBe(true);
    expect(isVoter(SET, { ...SET, self: "d" })).toBe(false);
    expect(isVoter(SET, undefined)).toBe(false);
    // Two changes that never met have the same version.
    expect(isVoter(SET, { ...SET, changeId: "y", self: "a" })).toBe(false);
  });
});

describe("the set that decides", () => {
  it("is replaced on a server by a later one of the same deployment only", () => {
    const text = (set: Membership): string => formatMembership({ ...set, self: "a" });
    const later = { ...SET, version: 6 };
    const told = (...texts: Parameters<typeof afterInstall>): unknown => afterInstall(...texts).membership;
    expect(told(undefined, text(SET))).toBe(text(SET));
    expect(told(text(SET), text(later))).toBe(text(later));
    expect(told(text(later), text(SET))).toBe(text(later));
    expect(told(text(SET), text({ ...later, deploymentId: "m" }))).toBe(text(SET));
    // Two changes that never met have the same version.
    expect(told(text(SET), text({ ...SET, changeId: "y" }))).toBe(text(SET));
  });
});

describe("a server that others began anew with an old list", () => {
  const alone = { ...SET, deploymentId: "m", version: 2, ids: ["a"], quorum: 1 };
  const text = (set: Membership): string => formatMembership({ ...set, self: "a" });

  it("is taken back into the larger set, and never the other way", () => {
    expect(afterInstall(text(alone), text(SET))).toEqual({ membership: text(SET), isReclaimed: true });
    expect(afterInstall(text(SET), text(alone))).toEqual({ membership: text(SET), isReclaimed: false });
  });

  it("belongs to the deployment that an operator has begun, however small", () => {
    const declared = forcedMembership("m", { ids: ["a"], quorum: 1 }, Date.now());
    expect(afterInstall(text(SET), text(declared)).isReclaimed).toBe(true);
    expect(afterInstall(text(declared), text(SET)).isReclaimed).toBe(false);
  });
});

it.each([
  ["two members with one id", { ids: ["a", "a", "b"] }],
  ["a minority as its quorum", { quorum: 1 }],
  ["a quorum that is out of reach", { quorum: 4 }],
])("a membership with %s is never stored", (_, flaw) => {
  expect(() => formatMembership({ ...SET, ...flaw, self: "a" })).toThrow(InvariantError);
});

describe("a program tells an empty server the set", () => {
  const tells = (id: string, witness: Partial<Witness>): boolean =>
    mayInstall(SET, id, { holdsLease: false, confirmedBy: [], hasWaited: false, ...witness });

  it("if another server in the set has confirmed it since, or the program holds a lease", () => {
    expect(tells("a", {})).toBe(false);
    expect(tells("a", { holdsLease: true })).toBe(true);
    expect(tells("a", { confirmedBy: ["b"] })).toBe(true);
    expect(tells("a", { confirmedBy: ["a"] })).toBe(false);
  });

  it("never by the word of a server outside of the set, and never such a server", () => {
    expect(tells("a", { confirmedBy: ["d"] })).toBe(false);
    expect(tells("d", { holdsLease: true })).toBe(false);
  });
});

it("enough other servers know each lease that one has forgotten, also from the set before", () => {
  expect(witnessesNeeded(SET, "a")).toBe(2);
  expect(witnessesNeeded({ ...SET, ids: ["a", "b"] }, "a")).toBe(Infinity);
  const grown = { ...SET, ids: ["a", "b", "c", "d"], quorum: 3, previous: [{ ids: SET.ids, quorum: 2 }] };
  expect(witnessesNeeded(grown, "a")).toBe(3);
  expect(witnessesNeeded(grown, "d")).toBe(2);
});
