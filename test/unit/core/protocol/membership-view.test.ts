/**
 * Examples of the rules between deployments. `test/exhaustive` checks them in every history of a small world.
 */
import { describe, expect, test } from "vitest";
import {
  brokenInvariantOf,
  endpointAt,
  initialView,
  listMismatchOf,
  mayLock,
  membershipToInstall,
  observe,
  standingOf,
  afterAskingAgain,
  awaitsPause,
  hasMoved,
  hasVote,
  idIn,
  isAbandoned,
  isEmpty,
  isForeign,
  isKnownSpare,
  isLeftover,
  isOutdated,
  isUnrecognized,
  isWiped,
  type Reply,
  type View,
  type EndpointState,
} from "../../../../src/core/protocol/membership-view.js";
import {
  initialMembership,
  quorumOf,
  forcedMembership,
  type Membership,
} from "../../../../src/core/protocol/membership.js";
import { instant } from "../../../../src/core/protocol/time.js";

const ABC: Membership = {
  deploymentId: "n",
  version: 5,
  changeId: "x",
  ids: ["a", "b", "c"],
  quorum: 2,
  previous: [],
  addresses: {},
};
const alone = (id: string): Membership => ({
  ...ABC,
  deploymentId: `only ${id}`,
  version: 2,
  ids: [id],
  quorum: 1,
});

/** An endpoint, and what it stores. Capital letters are aliases of the same servers. */
type Said = readonly [
  address: string,
  stored: Membership | "empty" | "wiped" | "failed",
  more?: { readonly self?: string; readonly atMs?: number; readonly tookMs?: number },
];

/** The view of a client that starts with a list of endpoints, or with an earlier view. */
function after(start: View | string, ...replies: readonly Said[]): View {
  return observeAll(start, replies, false);
}

/** The same for a client that holds a lease. */
function holding(start: View | string, ...replies: readonly Said[]): View {
  return observeAll(start, replies, true);
}

function observeAll(start: View | string, replies: readonly Said[], holdsLease: boolean): View {
  let view = typeof start === "string" ? initialView(start.split("")) : start;
  for (const [address, said, { self = address.toLowerCase(), atMs = 0, tookMs = 0 } = {}] of replies) {
    const reply = {
      stored: typeof said === "string" ? undefined : { ...said, self },
      firstAskedAt: instant(atMs),
      askedAt: instant(atMs),
      receivedAt: instant(atMs + tookMs),
      pauseEndsAt: instant(said === "empty" ? atMs : atMs + 1),
    };
    const index = view.endpoints.findIndex(({ addressId }) => addressId === address);
    view = observe(view, index, said === "failed" ? said : reply, holdsLease);
  }
  return view;
}

/** Applies a rule to each endpoint, under the membership that the client follows. */
function ofEach<T>(
  view: View,
  rule: (membership: Membership, endpoint: EndpointState, all: View["endpoints"]) => T,
): T[] {
  return view.endpoints.map((each) => rule(view.membership as Membership, each, view.endpoints));
}

const LATER = { atMs: 1 };
const BOOTSTRAPPING = initialMembership("m", ABC);

describe("the membership that a client follows", () => {
  test("is the newest that any server stores, or that the client has seen", () => {
    const older = { ...ABC, version: 4, changeId: "w", ids: ["a", "b"] };
    const view = after("ab", ["a", older], ["b", ABC]);
    expect(view.membership).toMatchObject(ABC);
    expect(after(view, ["b", older]).membership).toMatchObject(ABC);
  });

  test("needs all servers until the bootstrap is complete", () => {
    const bootstrapping = initialMembership("n", ABC);
    const some = after("abc", ["a", bootstrapping], ["b", bootstrapping]);
    expect(quorumOf(some.membership as Membership)).toBe(3);
    expect(quorumOf(after(some, ["c", bootstrapping]).membership as Membership)).toBe(2);
  });

  test("is not one whose bootstrap can never complete, because one of its servers belongs to another", () => {
    const bootstrapping = initialMembership("m", { ids: ["a", "d", "e"], quorum: 2 });
    const view = after("ade", ["d", bootstrapping], ["e", bootstrapping], ["a", ABC]);
    expect([view.membership?.deploymentId, mayLock(view)]).toEqual(["n", true]);
    expect(
      after("ade", ["d", bootstrapping], ["e", bootstrapping], ["a", "empty"]).membership?.deploymentId,
    ).toBe("m");
  });

  test("is the larger one if a member was bootstrapped alone", () => {
    expect(after("ab", ["a", alone("a")], ["b", ABC]).membership?.deploymentId).toBe("n");
  });
});

describe("the last endpoint of a list", () => {
  const withoutD = { ...ABC, previous: [["a", "b", "c", "d"]] };

  test.each<readonly [string, boolean, string, readonly Said[]]>([
    ["member", true, "abc", [["a", ABC]]],
    ["presumed-member", true, "ABC", [["A", ABC]]],
    ["presumed-member", true, "dABC", [["A", withoutD]]],
    ["removed", true, "abcd", [["a", withoutD]]],
    ["silent", false, "abcd", [["a", ABC]]],
    ["silent", false, "ABCD", [["A", ABC]]],
    [
      "unused",
      true,
      "abcd",
      [
        ["a", ABC],
        ["d", "empty"],
      ],
    ],
    [
      "wiped",
      false,
      "abcd",
      [
        ["a", ABC],
        ["d", "wiped"],
      ],
    ],
    [
      "foreign",
      false,
      "abcd",
      [
        ["a", ABC],
        ["d", alone("d")],
      ],
    ],
  ])("is %s, so that locking is %s (list %s)", (standing, isAllowed, list, replies) => {
    const view = after(list, ...replies);
    const last = endpointAt(view, list.length - 1);
    expect(standingOf(view.membership as Membership, last, view.endpoints)).toBe(standing);
    expect(mayLock(view)).toBe(isAllowed);
  });
});

describe("after two servers have swapped addresses", () => {
  test("one server's old and new replies don't make a client join its deployment", () => {
    const refused = after("ab", ["a", alone("a")], ["b", alone("b")]);
    const reply = {
      ...(endpointAt(refused, 1).reply as Reply),
      firstAskedAt: instant(1),
      askedAt: instant(1),
    };
    expect(mayLock(observe(refused, 0, reply, false))).toBe(false);
  });

  test("a holder repairs its member at the new address", () => {
    const before = after("ab", ["a", alone("a")], ["b", "empty"]);
    const swapped = holding(before, ["a", "empty", LATER], ["b", alone("a"), { self: "a", ...LATER }]);
    const view = holding(swapped, ["b", "empty", { atMs: 2 }]);
    const installs = [0, 1].map((index) =>
      membershipToInstall(view, index, { holdsLease: true, hasWaited: false }),
    );
    expect(installs).toMatchObject([undefined, { self: "a" }]);
  });
});

describe("a pinned client", () => {
  const pinned = after("ab", ["a", alone("a")], ["b", "empty"]);

  test("continues when another client uses a non-member on its own", () => {
    const view = after(pinned, ["b", alone("b")]);
    expect([view.membership?.deploymentId, mayLock(view)]).toEqual(["only a", true]);
  });

  test("starts over only when its member has been empty for the whole pause", () => {
    expect(after(pinned, ["b", alone("b")], ["a", "wiped"]).membership?.deploymentId).toBe("only a");
    expect(after(pinned, ["b", alone("b")], ["a", "empty"]).membership?.deploymentId).toBe("only b");
  });

  test("that lists too few members stays with them, even if its server is bootstrapped again", () => {
    expect(after("a", ["a", ABC], ["a", alone("a")]).membership?.deploymentId).toBe("n");
  });
});

test("an endpoint list differs from the membership by its non-members, or by its length", () => {
  expect(listMismatchOf(after("abc", ["a", ABC]))).toBeUndefined();
  expect(listMismatchOf(after("ABC", ["A", ABC]))).toBeUndefined();
  expect(listMismatchOf(after("ABC", ["A", ABC], ["C", "wiped"]))).toBeUndefined();
  expect(listMismatchOf(after("ab", ["a", ABC]))).toEqual([]);
  expect(listMismatchOf(after("abd", ["a", ABC], ["d", "empty"]))).toEqual([2]);
});

test.each<readonly [string, Partial<View>]>([
  ["a client stays with its deployment until that has ended", { membership: alone("a") }],
  ["a client stays with its deployment until that has ended", { membership: undefined }],
  ["a membership never goes back to an older version", { membership: { ...ABC, version: 4 } }],
  ["any two quorums share a server", { membership: { ...ABC, quorum: 1 } }],
])("a step is checked for the invariant that %s", (invariant, change) => {
  const view = after("abc", ["a", ABC]);
  expect(brokenInvariantOf(view, view, false)).toBeUndefined();
  expect(brokenInvariantOf(view, { ...view, ...change }, false)).toBe(invariant);
});

describe("a view is checked for the invariant that", () => {
  const sound = after("abc", ["a", ABC], ["b", { ...ABC, version: 4 }]);

  test.each<readonly [string, Partial<View>]>([
    ["a pinned client has a membership", { membership: undefined, isPinned: true }],
    ["a client follows the newest membership that it has seen", { membership: { ...ABC, version: 4 } }],
  ])("%s", (invariant, change) => {
    expect(brokenInvariantOf(after("abc"), sound, false)).toBeUndefined();
    expect(brokenInvariantOf(after("abc"), { ...sound, ...change }, false)).toBe(invariant);
  });
});

test("two endpoints that nothing tells apart violate an invariant if both store the same member id", () => {
  const view = after("abc", ["a", ABC]);
  const doubled = { ...view, endpoints: view.endpoints.with(1, endpointAt(view, 0)) };
  expect(brokenInvariantOf(view, doubled, false)).toBe("no two servers vote as the same member");
});

test("a client that has only found empty servers has no membership, and may not lock", () => {
  for (const view of [after("a"), after("a", ["a", "empty"])]) {
    expect([view.membership, view.isPinned, mayLock(view), listMismatchOf(view)]).toEqual([
      undefined,
      false,
      false,
      undefined,
    ]);
  }
});

test("a failure keeps the last reply, and the next reply ends the failure", () => {
  const view = after("abc", ["a", ABC], ["a", "failed"], ["b", "failed"], ["b", ABC]);
  expect(view.endpoints.map(({ hasFailed }) => hasFailed)).toEqual([true, false, false]);
  expect(ofEach(view, hasVote)).toEqual([true, true, false]);
});

describe("the bootstrap pause", () => {
  test("only applies to an empty server, until it ends", () => {
    const { endpoints } = after("abcd", ["a", ABC], ["b", "wiped"], ["c", "empty"]);
    expect(endpoints.map(isWiped)).toEqual([false, true, false, false]);
    expect(endpoints.map(isEmpty)).toEqual([false, true, true, false]);
  });

  test("is awaited if it keeps a client from joining or leaving", () => {
    expect(awaitsPause(after("abcd", ["a", ABC], ["d", "wiped"]), false)).toBe(true);
    expect(awaitsPause(after("a", ["a", alone("a")], ["a", "wiped"]), false)).toBe(true);
    expect(
      awaitsPause(after("ab", ["a", alone("a")], ["b", "empty"], ["b", alone("b")], ["a", "wiped"]), false),
    ).toBe(true);
  });

  test("brings no reply from a silent server", () => {
    expect(endpointAt(afterAskingAgain(after("ab", ["a", ABC]), false), 1).reply).toBeUndefined();
  });

  test("isn't awaited if its end would change nothing, or it is over", () => {
    expect(awaitsPause(after("abc", ["a", ABC], ["c", "wiped"]), false)).toBe(false);
    expect(awaitsPause(after("a", ["a", "wiped"]), false)).toBe(false);
    expect(awaitsPause(after("abcd", ["d", "empty"], ["a", ABC, LATER]), false)).toBe(false);
  });
});

describe("a non-member", () => {
  const lastStanding = (view: View) => ofEach(view, standingOf).at(-1);

  test("must be asked again if it replied before the client heard of the deployment", () => {
    expect(lastStanding(after("abcd", ["d", "empty"], ["a", ABC, LATER]))).toBe("stale");
    expect(lastStanding(after("abcd", ["d", "empty"], ["a", ABC], ["b", ABC, LATER]))).toBe("unused");
  });

  test("is unused if it stores the deployment itself, or if no server does any more", () => {
    expect(lastStanding(after("abcd", ["d", ABC, { tookMs: 1 }]))).toBe("unused");
    expect(lastStanding(holding("abcd", ["a", ABC], ["d", "empty"], ["a", "empty", LATER]))).toBe("unused");
  });

  test("is foreign only if it stores another deployment", () => {
    const view = after("abcde", ["a", ABC], ["b", "empty"], ["e", alone("e")]);
    expect(ofEach(view, isForeign)).toEqual([false, false, false, false, true]);
  });

  test("that is silent is presumed to be a member, as long as enough members are unaccounted for", () => {
    expect(lastStanding(after("AbC", ["A", ABC]))).toBe("presumed-member");
    expect(lastStanding(after("dABC", ["A", ABC], ["d", "empty"]))).toBe("presumed-member");
    expect(lastStanding(after("ABC", ["A", BOOTSTRAPPING]))).toBe("silent");
  });

  test("that is silent may be the member that was removed last, unless the list has that member's address", () => {
    const removedFrom = (address: string) => ({
      ...ABC,
      previous: [["a", "b", "c", "x"]],
      addresses: { x: address },
    });
    expect(lastStanding(after("dABCE", ["A", removedFrom("d")]))).toBe("silent");
    expect(lastStanding(after("aBCE", ["a", removedFrom("a")]))).toBe("presumed-member");
  });

  test("that is silent isn't taken for a member whose address a former member once had", () => {
    const replaced = { ...ABC, previous: [["x"], ABC.ids], addresses: { x: "a" } };
    expect(lastStanding(after("aBCE", ["a", replaced]))).toBe("silent");
  });

  test("is a known spare once it has replied, if it is no obstacle or the client is pinned", () => {
    const spares = (view: View) =>
      view.endpoints.filter((each) => isKnownSpare(view, each)).map(({ addressId }) => addressId);
    const pinned = after("abcd", ["a", ABC], ["d", "empty"]);
    expect(spares(pinned)).toEqual(["d"]);
    expect(spares(after(pinned, ["d", alone("d")]))).toEqual(["d"]);
    expect(spares(after("abcde", ["a", ABC], ["d", "empty"], ["e", "wiped"]))).toEqual(["d"]);
    expect(spares(after("ABC", ["A", ABC]))).toEqual([]);
    expect(spares(after("abcd", ["a", BOOTSTRAPPING], ["d", "empty"]))).toEqual([]);
    expect(spares(after("a", ["a", "empty"]))).toEqual([]);
  });

  test("is unrecognized if it is empty, and was never a member", () => {
    const view = after(
      "abdef",
      ["a", { ...ABC, previous: [["d"]] }],
      ["b", "empty"],
      ["d", "empty"],
      ["e", "empty"],
    );
    expect(ofEach(view, isUnrecognized)).toEqual([false, false, false, true, false]);
  });

  test("that is silent is a mismatch once all members are identified, and the bootstrap is complete", () => {
    expect(listMismatchOf(after("abcd", ["a", ABC]))).toEqual([3]);
    expect(listMismatchOf(after("abcd", ["a", BOOTSTRAPPING]))).toBeUndefined();
  });
});

describe("of two deployments, a new client prefers", () => {
  const other = (ids: string, quorum: number) => ({ ...ABC, deploymentId: "o", ids: ids.split(""), quorum });

  test("the one that it may join, even if that is the smaller one", () => {
    expect(after("ab", ["b", other("bwxyz", 3)], ["a", ABC]).membership?.deploymentId).toBe("n");
  });

  test("the larger one, and then the one that more of its servers store", () => {
    expect(after("abx", ["a", ABC], ["b", ABC], ["x", other("vwxyz", 3)]).membership?.deploymentId).toBe("o");
    expect(after("abx", ["x", other("xyz", 2)], ["a", ABC], ["b", ABC]).membership?.deploymentId).toBe("n");
  });
});

describe("a client isn't pinned", () => {
  test("on a presumption, even if it holds a lease", () => {
    expect(holding("ABC", ["A", ABC], ["B", ABC]).isPinned).toBe(false);
  });

  test("until a removed server has failed to reply", () => {
    const view = after("abcd", ["a", { ...ABC, previous: [["d"]] }]);
    expect([view.isPinned, after(view, ["d", "failed"]).isPinned]).toEqual([false, true]);
  });
});

describe("a deployment", () => {
  const forced = (id: string): Membership => forcedMembership("f", alone(id), 0);

  test("doesn't end while a quorum of its members is silent", () => {
    expect(after("abc", ["a", ABC], ["a", "empty"]).membership?.deploymentId).toBe("n");
  });

  test("is no leftover to itself, even if it is abandoned", () => {
    const view = after("abc", ["a", ABC], ["b", alone("b")], ["c", alone("c")]);
    expect(isLeftover(ABC, endpointAt(view, 0), view.endpoints)).toBe(false);
  });

  test("may be left once it has ended", () => {
    const pinned = after("a", ["a", alone("a")]);
    expect(brokenInvariantOf(pinned, after(pinned, ["a", "empty"]), false)).toBeUndefined();
  });

  test("ends if an operator forces another one on a member, but not on a spare", () => {
    const pinned = after("abcd", ["a", ABC], ["d", "empty"]);
    expect([after(pinned, ["c", forced("c")]), after(pinned, ["d", forced("d")])].map(mayLock)).toEqual([
      false,
      true,
    ]);
  });

  test.each<[string, boolean, Membership, Membership]>([
    ["a bootstrap that has failed", false, ABC, BOOTSTRAPPING],
    ["a bootstrap that may complete", true, ABC, { ...BOOTSTRAPPING, ids: ["b", "c", "d"] }],
    ["a deployment that was in use", true, ABC, { ...BOOTSTRAPPING, version: 2, quorum: 3 }],
    ["a failed bootstrap, like its own", true, initialMembership("n", ABC), BOOTSTRAPPING],
  ])("that has lost its quorum to %s is abandoned: %s", (_, expected, ours, theirs) => {
    expect(isAbandoned(ours, after("abc", ["a", ours], ["b", theirs], ["c", theirs]).endpoints)).toBe(
      expected,
    );
  });
});

describe("a client installs its membership", () => {
  /** The member id that each endpoint would get. */
  function installs(view: View, holdsLease = false): string {
    const idAt = (index: number) => membershipToInstall(view, index, { holdsLease, hasWaited: true })?.self;
    return view.endpoints.map((_, index) => idAt(index) ?? "-").join("");
  }

  test("on an empty member, once another member has confirmed it", () => {
    const view = after("abc", ["a", ABC], ["b", "empty", LATER], ["c", "empty", LATER]);
    expect(installs(view)).toBe("---");
    expect(installs(after(view, ["a", ABC, LATER]))).toBe("-bc");
    expect(installs(after("abc", ["a", ABC], ["c", "empty"]))).toBe("--c");
  });

  test("only if it has one, and may lock or holds a lease", () => {
    const blocked = after("abcd", ["a", ABC], ["c", "empty"]);
    expect([installs(blocked), installs(blocked, true)]).toEqual(["----", "--c-"]);
    expect(installs(after("a", ["a", "empty"]), true)).toBe("-");
  });

  test("on any server that stores an earlier step, without a confirmation", () => {
    const earlier = { ...ABC, version: 4, changeId: "w", ids: ["a", "b", "d"] };
    expect(installs(after("abcd", ["a", ABC], ["b", earlier, LATER], ["d", earlier, LATER]))).toBe("-b-d");
  });

  test("on a member that stores another spelling of it", () => {
    const respelled = { ...ABC, ids: ["d", "e", "f"] };
    expect(installs(after("abc", ["a", ABC], ["b", respelled, { self: "e" }]))).toBe("-b-");
  });

  test("on a member that a smaller deployment has taken, but only with a quorum", () => {
    const view = after("abc", ["a", ABC], ["c", alone("c")]);
    expect([installs(view), installs(after(view, ["b", ABC]))]).toEqual(["---", "--c"]);
  });

  test("on a member with the leftover of a larger deployment, but only with a quorum", () => {
    const larger = { ...ABC, deploymentId: "o", ids: ["a", "b", "c", "d"], quorum: 4 };
    const view = after("abcd", ["a", ABC], ["c", larger], ["d", larger]);
    expect(ofEach(view, isLeftover)).toEqual([false, false, true, true]);
    expect(ofEach(view, isOutdated)).toEqual([false, false, false, false]);
    expect(installs(after(view, ["b", ABC]))).toBe("--c-");
    expect(ofEach(after(view, ["b", ABC]), isOutdated)).toEqual([false, false, true, false]);
  });

  test("on the servers of a failed bootstrap, even without a quorum", () => {
    expect(installs(after("abc", ["a", ABC], ["b", BOOTSTRAPPING], ["c", BOOTSTRAPPING]))).toBe("-bc");
  });

  test("although a larger deployment claims the server, if that needs one of our members for its quorum", () => {
    const ours = { ...ABC, ids: ["a", "b", "x"] };
    const larger = { ...ABC, deploymentId: "o", ids: ["a", "b", "c", "d", "e"], quorum: 3 };
    const view = holding("abcd", ["a", ours], ["b", larger], ["c", larger], ["d", larger], ["a", "empty"]);
    expect(installs(view, true)).toBe("a---");
  });

  test("unless its spares are a quorum of a deployment that may reclaim the server", () => {
    const view = holding("abcd", ["a", alone("a")], ["b", ABC], ["a", "empty"]);
    expect([installs(view, true), installs(holding(view, ["c", ABC]), true)]).toEqual(["a---", "----"]);
  });
});

describe("of two servers with the same member id", () => {
  const AS_A = { self: "a" };

  test("the one at the expected address votes, and the other gets an id of its own", () => {
    const view = after("Aab", ["A", ABC], ["a", ABC], ["b", ABC]);
    expect(ofEach(view, hasVote)).toEqual([false, true, true]);
    expect(ofEach(view, idIn)).toEqual(["A", "a", "b"]);
    expect(ofEach(view, hasMoved)).toEqual([true, false, false]);
  });

  test("one that replies beats one that has failed since", () => {
    expect(ofEach(after("Aa", ["A", ABC], ["a", ABC], ["a", "failed"]), hasVote)).toEqual([true, false]);
  });

  test("the lower address breaks a tie", () => {
    expect(ofEach(after("yx", ["y", ABC, AS_A], ["x", ABC, AS_A]), hasVote)).toEqual([false, true]);
  });

  test("the earlier reply is stale, and is forgotten if its endpoint fails", () => {
    const view = after("aAb", ["a", ABC, LATER], ["A", ABC, { atMs: 2 }]);
    expect(ofEach(view, standingOf)).toEqual(["stale", "member", "member"]);
    expect(endpointAt(view, 0)).toMatchObject({ addressId: "a", reported: undefined });
    expect(endpointAt(after(view, ["a", "failed"]), 0).reply).toBeUndefined();
  });
});

describe("a server's member id", () => {
  test("is a new one if a member has the id that its address suggests", () => {
    expect(ofEach(after("Aa", ["A", ABC], ["a", "empty"]), idIn)).toEqual(["a", "a~"]);
    expect(ofEach(after("Dd", ["D", ABC], ["d", "empty"]), idIn)).toEqual(["d", "d~"]);
  });

  test("is remembered after a data loss, unless the member has got another address since", () => {
    const view = after("Ab", ["A", ABC], ["b", ABC], ["A", "empty"]);
    expect(ofEach(view, idIn)).toEqual(["a", "b"]);
    const swapped = { ...ABC, version: 6, changeId: "y", addresses: { a: "c", c: "a" } };
    expect(ofEach(after(view, ["b", swapped]), idIn)).toEqual(["A", "b"]);
  });

  test("is forgotten once another endpoint reports it", () => {
    const view = after("Aa", ["A", ABC], ["A", "empty"], ["a", ABC]);
    expect(endpointAt(view, 0)).toMatchObject({ addressId: "A", reported: undefined });
  });

  test("is remembered from another deployment, unless the server or that id is known already", () => {
    const reportedIds = (view: View) => view.endpoints.map(({ reported }) => reported?.id);
    const pinned = after("ade", ["a", alone("a")], ["d", "empty"], ["e", "empty"]);
    const asX = after(pinned, ["d", alone("x"), { self: "x" }], ["e", alone("x"), { self: "x" }]);
    expect(reportedIds(asX)).toEqual(["a", "x", undefined]);
    expect(reportedIds(after(asX, ["d", alone("y"), { self: "y" }]))).toEqual(["a", "x", undefined]);
  });

  test("shows that it has moved, which matters once a deployment of several servers is bootstrapped", () => {
    expect(ofEach(after("Abd", ["A", ABC]), hasMoved)).toEqual([true, false, false]);
    expect(ofEach(after("A", ["A", BOOTSTRAPPING]), hasMoved)).toEqual([false]);
    expect(ofEach(after("A", ["A", alone("a")]), hasMoved)).toEqual([false]);
  });
});
