/**
 * The same seed gives the same trace, byte for byte; `scripts/test-newest-node.mjs` compares two versions of
 * Node.
 */
import { describe, expect, test } from "vitest";
import type { Drain } from "./drain.js";
import { judge } from "./judge.js";
import { drawPlan } from "./plan.js";
import { PROFILES, type ProfileName } from "./profiles.js";
import { traceText } from "./timeline.js";

async function trace(seed: number, name: ProfileName, drain?: Drain): Promise<readonly string[]> {
  const lines: string[] = [];
  await judge(drawPlan(seed, name), {
    trace: (line) => lines.push(traceText(line)),
    ...(drain === undefined ? {} : { drain }),
  });
  return lines;
}

describe("a seed", () => {
  // "turn" waits for a turn of the event loop at each event; all other tests use the cheaper "tick".
  for (const [i, name] of (Object.keys(PROFILES) as ProfileName[]).entries()) {
    const tags = i % 8 === 0 ? [] : ["nightly"];
    test(`determines a whole world of profile ${name}, however promises are drained`, { tags }, async () => {
      const first = await trace(3, name, "tick");
      expect(first.length).toBeGreaterThan(50);
      expect(await trace(3, name, "turn")).toEqual(first);
    });
  }

  test("gives a different world than another seed", async () => {
    expect(await trace(4, "ordinary-faults")).not.toEqual(await trace(3, "ordinary-faults"));
  });

  test("gives the same world without tracing", async () => {
    for (let seed = 1; seed <= 3; seed++) {
      const plan = drawPlan(seed, "ordinary-faults");
      const { figures } = await judge(plan, { trace: () => undefined });
      expect((await judge(plan)).figures).toEqual(figures);
    }
  });
});
