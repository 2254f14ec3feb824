import { fc } from "../../../tools/fast-check.js";
import { describe, expect, test } from "vitest";
import {
  isReadable,
  labelOf,
  ownerSuffix,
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
