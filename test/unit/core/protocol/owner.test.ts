import { fc } from "../../../support/fast-check.js";
import { describe, expect, test } from "vitest";
import {
  minHoldSuffix,
  isReadable,
  minHoldMsOf,
  labelOf,
  ownerSuffix,
  processOf,
  runIdOf,
  runSuffix,
  secretOf,
  isLongLock,
  isWriter,
  longestExtensionMs,
  longTtlMark,
  writerSuffix,
} from "../../../../src/core/protocol/owner.js";

const SECRET = "0123456789abcdef0123456789abcdef";

describe("the text of an owner", () => {
  test("is ASCII without the separators of any adapter, and gives secret and label back", () => {
    const label = fc.string({ unit: "grapheme", minLength: 1 }).filter(isReadable);
    fc.assert(
      fc.property(label, (text) => {
        const owner = SECRET + ownerSuffix(text);
        expect(owner).toMatch(/^[!-{}~]+$/);
        expect([secretOf(owner), labelOf(owner)]).toEqual([SECRET, text]);
      }),
    );
  });

  test("keeps ordinary labels readable in the store", () => {
    expect(ownerSuffix("web-3.example:4121")).toBe(":web-3.example:4121");
  });

  test.each([
    ["no label, as older versions write it", SECRET],
    ["an empty label", `${SECRET}:`],
    ["a terminal sequence", `${SECRET}:%1B%5B31mred`],
    ["a character that turns the text around", `${SECRET}:%E2%80%AEtxt`],
    ["a second line", `${SECRET}:a%0Ab`],
    ["a broken escape", `${SECRET}:%`],
  ])("shows no label for %s", (_, owner) => {
    expect(labelOf(owner)).toBeUndefined();
    expect(secretOf(owner)).toBe(SECRET);
  });
});

test.each([
  [30_000, false, 30_000],
  [30_001, true, 30_001],
  [500, false, 30_000],
])(
  "the owner of a lock of %i ms shows a long lock: %s, and may be extended to %i ms",
  (ttlMs, isLong, longestMs) => {
    const owner = SECRET + longTtlMark(ttlMs, 30_000) + ownerSuffix("a label with ~99999");
    expect([isLongLock(owner), longestExtensionMs(owner, 30_000)]).toEqual([isLong, longestMs]);
  },
);

test("the owner of an ordinary lock has no mark", () => {
  expect(longTtlMark(30_000, 30_000)).toBe("");
});

test("only a writer's owner has the writer's mark, whatever the label", () => {
  const suffix = ownerSuffix("hello!");
  expect([suffix, writerSuffix(suffix)].map((each) => isWriter(SECRET + each))).toEqual([false, true]);
});

describe("the process beside a label", () => {
  const HOST = `${"pod-".repeat(14)}7:4194304`;

  test("leaves the label and the other marks as they are", () => {
    const suffix = ownerSuffix("a=b/1 @c!", "web-3:4121");
    const run = SECRET + longTtlMark(60_000, 0) + runSuffix("0a1b", suffix);
    const writer = SECRET + writerSuffix(suffix);

    expect(run).toBe(`${SECRET}~60000@0a1b=web-3/4121:a=b/1%20@c!`);
    expect(writer).toBe(`${SECRET}=web-3/4121!:a=b/1%20@c!`);
    expect([runIdOf(run), runIdOf(writer), isWriter(writer)]).toEqual(["0a1b", undefined, true]);
    for (const owner of [run, writer])
      expect([labelOf(owner), processOf(owner)]).toEqual(["a=b/1 @c!", "web-3:4121"]);
  });

  test("fits beside a callback's hold, which names no record and isn't taken from a label", () => {
    const suffix = ownerSuffix("+5 *a", "web-3:4121");
    const owner = SECRET + longTtlMark(60_000, 0) + minHoldSuffix(2_000, suffix);
    expect(owner).toBe(`${SECRET}~60000+2000=web-3/4121:+5%20*a`);
    expect([minHoldMsOf(owner), minHoldMsOf(SECRET + suffix)]).toEqual([2_000, undefined]);
    expect([runIdOf(owner), processOf(owner)]).toEqual([undefined, "web-3:4121"]);
  });

  test("isn't stored twice, and isn't taken from a label", () => {
    expect(ownerSuffix("web-3:4121", "web-3:4121")).toBe(":web-3:4121");
    expect(processOf(SECRET + ownerSuffix("a=b/1"))).toBeUndefined();
  });

  test.each([
    ["x".repeat(64), HOST],
    ["ü".repeat(30), HOST.slice(-19)],
    ["ü".repeat(32), undefined],
  ])("is cut to fit beside %s", (label, shown) => {
    const suffix = ownerSuffix(label, HOST);
    for (const marked of [runSuffix("0123456789ab", suffix), minHoldSuffix(86_400_000, suffix)]) {
      const owner = SECRET + longTtlMark(99_999_999, 0) + marked;
      expect(owner).toMatch(/^[!-{}~]{1,255}$/);
      expect([labelOf(owner), processOf(owner)]).toEqual([label, shown]);
    }
  });
});
