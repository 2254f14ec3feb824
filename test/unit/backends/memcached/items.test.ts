/** The expiration and the keys of items, and the statistics that show their loss. */
import { describe, expect, test } from "vitest";
import { lossesIn } from "../../../../src/backends/memcached/losses.js";
import { expirationAt, type MemcachedRead } from "../../../../src/backends/memcached/items.js";
import { expirationIn } from "../../../../src/backends/memcached/protocol.js";
import { itemKeyOf } from "../../../../src/backends/memcached/store.js";

describe("the expiration of an item", () => {
  test.each([
    [110_000, 11],
    [110_001, 12],
    [90_000, 1],
  ])(
    "counts from the earliest time that the clock allows, and rounds up: %i ms need %i s",
    (untilMs, seconds) => {
      const seen = { now: { atLeastMs: 100_000, atMostMs: 102_000 } } as MemcachedRead;
      expect(expirationAt(untilMs, seen)).toBe(seconds);
    },
  );

  test("is relative up to 30 days, and a date beyond", () => {
    expect(expirationIn(2_592_000, 1_700_000_000)).toBe(2_592_000);
    expect(expirationIn(2_592_001, 1_700_000_000)).toBe(1_702_592_001);
  });

  test("is never where a date would not fit", () => {
    expect(expirationIn(3_000_000_000, 1_700_000_000)).toBe(0);
  });
});

describe("the key of an item", () => {
  test("is the key itself where memcached accepts it, else a hash", () => {
    expect(itemKeyOf("ql", "a/b:c")).toBe("ql:k:a/b:c");
    expect(itemKeyOf("ql", "x".repeat(245))).toBe(`ql:k:${"x".repeat(245)}`);
    for (const key of ["x".repeat(246), "a b", "é", "a\n", ""]) {
      expect(itemKeyOf("ql", key)).toMatch(/^ql:h:[\w-]{43}$/);
    }
    expect(itemKeyOf("ql", "a b")).not.toBe(itemKeyOf("ql", "a  b"));
  });
});

test.each(["evictions", "slab_reassign_evictions_nomem", "slab_reassign_busy_deletes", "cmd_flush"])(
  "the statistic %s counts as a loss of items",
  (name) => {
    expect(lossesIn({ [name]: "2" }, {})).toBe(2);
  },
);
