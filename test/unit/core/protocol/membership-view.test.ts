/** Examples of the rules between deployments. `test/exhaustive` checks them in every history of a small world. */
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
  type Reply,
  type View,
} from "../../../../src/core/protocol/membership-view.js";
import {
  initialMembership,
  quorumOf,
  type Membership,
  type StoredMembership,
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
type Said = readonly [address: string, stored: Membership | "empty" | "wiped"];

function after(start: View | string, ...replies: readonly Said[]): View {
  let view = typeof start === "string" ? initialView(start.split("")) : start;
  for (const [address, said] of replies) {
    const stored = typeof said === "string" ? undefined : { ...said, self: address.toLowerCase() };
    const times = {
      firstAskedAt: instant(0),
      askedAt: instant(0),
      receivedAt: instant(0),
      pauseEndsAt: instant(said === "wiped" ? 1 : 0),
    };
    const index = view.endpoints.findIndex(({ addressId }) => addressId === address);
    view = observe(view, index, { stored, ...times }, false);
  }
  return view;
}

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
  /** Endpoint `index` replies later than all earlier ones. */
  function later(view: View, index: number, stored: StoredMembership | undefined, atMs: number): View {
    const at = instant(atMs);
    return observe(
      view,
      index,
      { stored, firstAskedAt: at, askedAt: at, receivedAt: at, pauseEndsAt: at },
      true,
    );
  }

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
    let view = after("ab", ["a", alone("a")], ["b", "empty"]);
    view = later(later(view, 0, undefined, 1), 1, { ...alone("a"), self: "a" }, 1);
    view = later(view, 1, undefined, 2);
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
  ["a membership never goes back to an older version", { membership: { ...ABC, version: 4 } }],
  ["any two quorums share a server", { membership: { ...ABC, quorum: 1 } }],
])("a step is checked for the invariant that %s", (invariant, change) => {
  const view = after("abc", ["a", ABC]);
  expect(brokenInvariantOf(view, view, false)).toBeUndefined();
  expect(brokenInvariantOf(view, { ...view, ...change }, false)).toBe(invariant);
});

describe("a view is checked for the invariant that", () => {
  const sound = after("abc", ["a", ABC], ["b", ABC]);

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
