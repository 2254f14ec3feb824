import { describe, expect, test } from "vitest";
import { InvariantError } from "../../../../src/core/protocol/assert.js";
import {
  countRaise,
  countVote,
  dueRaises,
  freeInMs,
  giveUp,
  isRefusalUnconfirmed,
  raiseSent,
  failureReason,
  startTally,
  verdict,
  type Tally,
  type Vote,
} from "../../../../src/core/protocol/tally.js";
import { instant } from "../../../../src/core/protocol/time.js";

const granted = (fence: bigint): Vote => ({ kind: "granted", fence });
const held = (remainingMs?: number): Vote => ({ kind: "held", remainingMs });
const quarantined = (remainingMs: number): Vote => ({ kind: "quarantined", remainingMs });
const fault: Vote = { kind: "fault" };

const BEFORE = instant(99);
const END = instant(100);

/** A round of n backends, valid until 100, in which the first ones answered so. */
function roundOf(n: number, quorum: number, ...votes: readonly Vote[]): Tally {
  return votes.reduce((tally, vote, i) => countVote(tally, i, vote), startTally(n, quorum, END));
}

test("begins with nothing known of any backend", () => {
  const nothing = [undefined, undefined, undefined];
  expect(startTally(3, 2, END)).toMatchObject({ votes: nothing, token: undefined });
});

describe("the verdict", () => {
  test("is won at the q-th equal grant, in one round trip", () => {
    expect(verdict(roundOf(3, 2, granted(7n)), BEFORE)).toBe("pending");
    expect(verdict(roundOf(3, 2, granted(7n), granted(7n)), BEFORE)).toBe("won");
  });

  test("is pending while a backend has still to learn the token", () => {
    const behind = roundOf(2, 2, granted(7n), granted(9n));
    expect(verdict(behind, BEFORE)).toBe("pending");
    expect(verdict(raiseSent(behind, 0), BEFORE)).toBe("pending");
  });

  test("is lost at once after an even split: two of four, one of two", () => {
    expect(verdict(roundOf(4, 3, granted(7n), held(), granted(7n), held()), BEFORE)).toBe("lost");
    expect(verdict(roundOf(4, 3, held(), held()), BEFORE)).toBe("lost");
    expect(verdict(roundOf(2, 2, granted(7n), held()), BEFORE)).toBe("lost");
    expect(verdict(roundOf(2, 2, held()), BEFORE)).toBe("lost");
  });

  test("does not wait for a silent backend", () => {
    expect(verdict(roundOf(3, 2, granted(7n), granted(7n)), BEFORE)).toBe("won");
    expect(verdict(roundOf(3, 2, held(), held()), BEFORE)).toBe("lost");
    expect(verdict(roundOf(3, 2, granted(7n), held()), BEFORE)).toBe("pending");
  });

  test("does not count quarantined backends or faults as votes", () => {
    expect(verdict(roundOf(3, 2, quarantined(5), fault), BEFORE)).toBe("lost");
    expect(verdict(roundOf(3, 2, quarantined(5), granted(7n), granted(7n)), BEFORE)).toBe("won");
  });

  test("is lost when validity has ended, however many granted", () => {
    const all = roundOf(3, 2, granted(7n), granted(7n), granted(7n));
    expect(verdict(all, instant(99.999))).toBe("won");
    expect(verdict(all, END)).toBe("lost");
    expect(verdict(startTally(3, 2, END), END)).toBe("lost");
  });
});

describe("the token", () => {
  test("is fixed by grants only", () => {
    expect(roundOf(3, 2, granted(7n), held()).token).toBeUndefined();
  });

  test("is the largest of the first q fences; the others need a raise", () => {
    const tally = roundOf(3, 2, granted(7n), granted(9n));
    expect(tally.token).toBe(9n);
    expect(tally.states).toEqual(["behind", "known", "unanswered"]);
    expect(dueRaises(tally)).toEqual([0]);
    expect(verdict(tally, BEFORE)).toBe("pending");
    expect(verdict(countRaise(raiseSent(tally, 0), 0, "raised"), BEFORE)).toBe("won");
  });

  test("is not known by a backend whose raise was refused or failed", () => {
    for (const vote of ["refused", "fault"] as const) {
      const tally = countRaise(raiseSent(roundOf(2, 2, granted(7n), granted(9n)), 0), 0, vote);
      expect(verdict(tally, BEFORE)).toBe("lost");
    }
  });

  test("counts a later grant that is equal, raises a smaller one, and never counts a larger one", () => {
    const fixed = roundOf(4, 3, granted(7n), granted(7n), granted(7n));
    expect(countVote(fixed, 3, granted(7n)).states[3]).toBe("known");
    expect(dueRaises(countVote(fixed, 3, granted(6n)))).toEqual([3]);
    const ahead = countVote(fixed, 3, granted(8n));
    expect([ahead.states[3], ahead.token, dueRaises(ahead)]).toEqual(["ahead", 7n, []]);
  });

  test("is not won by a grant above it: another attempt may have taken that number", () => {
    let tally = roundOf(3, 2, granted(7n), granted(9n));
    tally = countRaise(raiseSent(tally, 0), 0, "refused");
    expect(verdict(tally, BEFORE)).toBe("pending");
    expect(verdict(countVote(tally, 2, granted(10n)), BEFORE)).toBe("lost");
    expect(verdict(countVote(tally, 2, granted(9n)), BEFORE)).toBe("won");
  });

  test("stays that of the first grant when a duplicate request is granted again", () => {
    const tally = countVote(roundOf(3, 2, granted(7n)), 0, granted(12n));
    expect(countVote(tally, 1, granted(7n)).token).toBe(7n);
  });
});

describe("giving up", () => {
  test("turns every outstanding reply into a fault, and ignores later replies", () => {
    let tally = raiseSent(roundOf(4, 3, granted(7n), granted(8n), granted(8n)), 0);
    tally = giveUp(tally);
    expect(tally.states).toEqual(["fault", "known", "known", "fault"]);
    expect(verdict(tally, BEFORE)).toBe("lost");
    expect(countVote(tally, 3, granted(8n))).toBe(tally);
    expect(countRaise(tally, 0, "raised")).toBe(tally);
  });
});

describe("the reason of a refusal", () => {
  test("is held only when enough backends voted", () => {
    expect(failureReason(roundOf(3, 2, held(), held()))).toBe("held");
    expect(failureReason(roundOf(3, 2, held(), fault, fault))).toBe("no-quorum");
    expect(failureReason(giveUp(roundOf(3, 2, held())))).toBe("no-quorum");
  });

  test("is not held while the replies that would make a quorum are missing", () => {
    for (const tally of [roundOf(3, 2, held()), roundOf(5, 3, fault, fault, held())]) {
      expect([failureReason(tally), isRefusalUnconfirmed(tally)]).toEqual(["no-quorum", true]);
    }
    expect(isRefusalUnconfirmed(roundOf(5, 3, fault, fault, fault, held()))).toBe(false);
    expect(isRefusalUnconfirmed(roundOf(3, 2, held(), granted(7n)))).toBe(false);
  });

  test("is contended when the attempt had votes too, as long as those lasted", () => {
    expect(failureReason(roundOf(3, 2, held(), granted(7n)))).toBe("contended");
    const behind = roundOf(3, 2, held(), granted(7n), granted(8n));
    expect(failureReason(countRaise(raiseSent(behind, 1), 1, "refused"))).toBe("contended");
    const alone = roundOf(2, 1, granted(7n), held());
    expect(failureReason(alone)).toBe("contended");
  });

  test("is quarantined when only the quarantine was missing to a quorum", () => {
    expect(failureReason(roundOf(3, 2, quarantined(9), granted(7n), fault))).toBe("quarantined");
    expect(failureReason(roundOf(3, 2, quarantined(9), fault, fault))).toBe("no-quorum");
    expect(failureReason(roundOf(3, 2, quarantined(9), held(), held()))).toBe("held");
    expect(failureReason(roundOf(3, 2, quarantined(9), held(), fault))).toBe("quarantined");
  });

  test("is no-quorum when nobody answered in time", () => {
    expect(failureReason(giveUp(startTally(3, 2, END)))).toBe("no-quorum");
    expect(failureReason(roundOf(3, 2, granted(7n), granted(7n)))).toBe("no-quorum");
  });
});

describe("when a quorum may be free", () => {
  test("is the q-th smallest wait", () => {
    expect(freeInMs(roundOf(3, 2, held(50), held(20), held(90)))).toBe(50);
    expect(freeInMs(roundOf(3, 2, held(50), granted(7n), quarantined(30)))).toBe(30);
    expect(freeInMs(roundOf(3, 2, granted(7n), granted(8n)))).toBe(0);
  });

  test("is not derived from a backend that failed after its grant", () => {
    const tally = raiseSent(roundOf(3, 2, granted(7n), granted(8n), held(50)), 0);
    expect(freeInMs(countRaise(tally, 0, "fault"))).toBe(50);
  });

  test("is unknown when too few said anything", () => {
    expect(freeInMs(roundOf(3, 2, held(50), held(), fault))).toBeUndefined();
    expect(freeInMs(startTally(3, 2, END))).toBeUndefined();
  });

  test("is not derived from a key that is reserved for a called waiter", () => {
    const reserved: Vote = { kind: "held", remainingMs: 20, reserved: true };
    const tally = roundOf(3, 2, held(50), reserved);
    expect(tally.states[1]).toBe("held");
    expect(freeInMs(tally)).toBeUndefined();
  });
});

describe("a misuse", () => {
  test("is a broken invariant: votes of unknown backends, raises that are not due", () => {
    const tally = roundOf(3, 2, granted(7n), granted(7n));
    expect(() => countVote(tally, 3, fault)).toThrow("votes come from the attempt's own backends");
    expect(() => raiseSent(tally, 0)).toThrow("only a lagging backend's counter is raised");
    expect(() => countVote(tally, 3, fault)).toThrow(InvariantError);
    expect(() => countVote(tally, -1, fault)).toThrow(InvariantError);
    expect(() => countRaise(tally, 3, "raised")).toThrow(InvariantError);
    expect(() => raiseSent(tally, 0)).toThrow(InvariantError);
    expect(() => raiseSent(raiseSent(roundOf(2, 2, granted(7n), granted(8n)), 0), 0)).toThrow(InvariantError);
  });

  test("is a broken invariant: an answer of no known kind", () => {
    const raising = raiseSent(roundOf(2, 2, granted(7n), granted(8n)), 0);
    expect(() => countVote(startTally(1, 1, END), 0, { kind: "other" } as never)).toThrow(InvariantError);
    expect(() => countRaise(raising, 0, "other" as never)).toThrow(InvariantError);
  });

  test("is harmless where it can come from a late answer: a raise that was never sent", () => {
    const tally = roundOf(3, 2, granted(7n), granted(8n));
    expect(countRaise(tally, 0, "raised")).toBe(tally);
  });
});

test("an attempt that had its quorum doesn't predict when the key is free", () => {
  expect(freeInMs(roundOf(1, 1, granted(5n)))).toBeUndefined();
});

test("a backend that hasn't replied is presumed to be free after the given time", () => {
  expect(freeInMs(roundOf(3, 2, held(10)), [0, 30, 20])).toBe(20);
});
