/** The clock, the expiration and the keys of items. */
import { describe, expect, test } from "vitest";
import { readingOf } from "../../../src/backends/memcached/clock.js";
import { expirationIn } from "../../../src/backends/memcached/protocol.js";
import { itemKeyOf } from "../../../src/backends/memcached/store.js";

describe("the clock of a memcached", () => {
  const shown = (uptime: number, at: number): Parameters<typeof readingOf>[0] => ({
    uptime,
    askedAt: at,
    answeredAt: at + 1,
  });

  test("may be two seconds ahead of what it shows", () => {
    expect(readingOf(shown(100, 5_000), undefined)).toEqual({ atLeastMs: 100_000, atMostMs: 102_000 });
    expect(readingOf(shown(100, 5_900), shown(100, 5_000))).toEqual({
      atLeastMs: 100_000,
      atMostMs: 102_000,
    });
    expect(readingOf(shown(103, 8_100), shown(100, 5_000))).toEqual({
      atLeastMs: 103_000,
      atMostMs: 105_000,
    });
  });

  test("is taken to be ahead of what it shows after its process stood still", () => {
    const { atLeastMs, atMostMs } = readingOf(shown(100, 15_000), shown(100, 5_000));
    expect(atLeastMs, "what it shows is true at least").toBe(100_000);
    expect(atMostMs, "ten seconds have passed since").toBeGreaterThanOrEqual(112_000);
  });
});

describe("the expiration of an item", () => {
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
