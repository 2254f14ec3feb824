/**
 * A seed determines its world. This tries every eighth profile, and `../nightly/determinism.test.ts` tries
 * them all.
 */
import { describe, expect, test } from "vitest";
import { itIsDeterministicIn, PROFILE_NAMES, trace } from "../determinism.js";
import { judge } from "../judge.js";
import { drawPlan } from "../plan.js";

describe("a seed", () => {
  itIsDeterministicIn(PROFILE_NAMES.filter((_, i) => i % 8 === 0));

  test("gives a different world than another seed", async () => {
    expect(await trace(4, "ordinary")).not.toEqual(await trace(3, "ordinary"));
  });

  test("gives the same world without tracing", async () => {
    for (let seed = 1; seed <= 3; seed++) {
      const plan = drawPlan(seed, "ordinary");
      const { figures } = await judge(plan, { trace: () => undefined });
      expect((await judge(plan)).figures).toEqual(figures);
    }
  });
});
