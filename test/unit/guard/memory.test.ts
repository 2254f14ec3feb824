import { expect, test } from "vitest";
import { memoryGuard } from "../../../src/guard/memory.js";
import { expectEndedLeaseRefused } from "../../integration/guards/ended-lease.js";
import { expectEveryKeyGuarded } from "../../integration/guards/every-key.js";
import { fc } from "../../support/fast-check.js";
import { outcomeOf } from "./generators.js";

test("a lease passes unless it has ended or a higher token has passed, and a rejection raises no mark", () => {
  const leases = fc.record({
    tokens: fc.map(fc.constantFrom<string>("a", "b", "c"), fc.nat(5), { minKeys: 1, maxKeys: 3 }),
    remainingMs: fc.constantFrom(0, 1, 1),
  });
  fc.assert(
    fc.property(fc.array(leases), (history) => {
      const guard = memoryGuard();
      const passed: [string, number][] = [];
      for (const { tokens, remainingMs } of history) {
        const isStale = passed.some(([key, highest]) => highest > (tokens.get(key) ?? Infinity));
        const unlessStale = remainingMs === 0 ? "ROLLED_BACK" : undefined;
        // As in a real lease, the remaining time isn't a value of the object itself.
        const lease = Object.assign(Object.create({ remainingMs }), { tokens });

        const outcome = outcomeOf(() => guard.check(lease));
        expect(outcome).toBe(isStale ? "STALE_TOKEN" : unlessStale);
        if (outcome === undefined) passed.push(...tokens);
      }
    }),
  );
});

test("checks every key of a lease on five", async () => {
  const guard = memoryGuard();
  await expectEveryKeyGuarded(async (lease) => guard.check(lease));
});

test("accepts a token in every form that a driver returns, and never rounds one", () => {
  const guard = memoryGuard();
  for (const token of [9_007_199_254_740_988, 9_007_199_254_740_989n, "9007199254740990"]) {
    guard.check({ key: "k", token });
    expect(() => guard.check({ key: "k", token: 1 })).toThrow(`has seen token ${token}`);
  }
  expect(() => guard.check({ key: "k", token: "9007199254740989" })).toThrow(/stale/);
  for (const token of [2n ** 53n + 1n, "9007199254740993", 2 ** 53, "1e3", "", " 1", "0x10", -1, 1.5]) {
    expect(() => guard.check({ key: "k", token })).toThrow(/lease.token must be/);
  }
});

test("refuses a lease that has ended", () => expectEndedLeaseRefused(memoryGuard().check));
