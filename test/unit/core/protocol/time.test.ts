import { describe, expect, test } from "vitest";
import { assert, InvariantError, unreachable } from "../../../../src/core/protocol/assert.js";
import { after, elapsedMs, instant, latest } from "../../../../src/core/protocol/time.js";

describe("instants", () => {
  test("differ by durations", () => {
    const from = instant(100);
    expect(after(from, 50)).toBe(150);
    expect(elapsedMs(from, after(from, 50))).toBe(50);
    expect(elapsedMs(after(from, 50), from)).toBe(-50);
  });

  test("have a later one", () => {
    expect(latest(instant(1), instant(2))).toBe(2);
    expect(latest(instant(2), instant(1))).toBe(2);
    expect(latest(instant(2), instant(2))).toBe(2);
  });
});

describe("invariants", () => {
  test("throw a coded error when they are broken, and only then", () => {
    expect(() => assert(true, "all is well")).not.toThrow();
    expect(() => assert(false, "two and two are four")).toThrow(InvariantError);
    expect(() => assert(false, "two and two are four")).toThrow("two and two are four");
    expect(() => unreachable("x" as never)).toThrow(expect.objectContaining({ code: "INTERNAL_ERROR" }));
  });

  test("say whose fault it is, and what was broken", () => {
    const broken = { name: "InvariantError", code: "INTERNAL_ERROR" };
    expect(() => assert(false, "one is two")).toThrow(
      expect.objectContaining({
        ...broken,
        message: "quorum-lock violated an internal invariant: one is two",
      }),
    );
    expect(() => unreachable("x" as never)).toThrow(
      expect.objectContaining({ ...broken, message: "quorum-lock encountered an unexpected value: x" }),
    );
  });
});
