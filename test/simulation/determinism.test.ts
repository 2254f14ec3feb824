/** The same seed gives the same trace, byte for byte; `npm run test:newest-node` compares two versions of Node. */
import { describe, expect, it } from "vitest";
import type { Drain } from "./drain.js";
import { judge } from "./judge.js";
import { drawPlan } from "./plan.js";
import { PROFILES, type ProfileName } from "./profiles.js";
import { traceText } from "./timeline.js";

const NAMES = Object.keys(PROFILES) as ProfileName[];

async function trace(seed: number, name: ProfileName, drain?: Drain): Promise<readonly string[]> {
  const lines: string[] = [];
  await judge(drawPlan(seed, name), {
    trace: (line) => lines.push(traceText(line)),
    ...(drain === undefined ? {} : { drain }),
  });
  return lines;
}

describe("a seed", () => {
  // "turn" waits for a turn of the event loop at each event; "tick" is the cheap way that all other tests use.
  it.each(NAMES)("determines a whole world of profile %s, however promises are drained", async (name) => {
    const first = await trace(3, name, "tick");
    expect(first.length).toBeGreaterThan(50);
    expect(await trace(3, name, "turn")).toEqual(first);
  });

  it("gives a different world than another seed", async () => {
    expect(await trace(4, "strict")).not.toEqual(await trace(3, "strict"));
  });

  it("gives the same world without tracing", async () => {
    for (let seed = 1; seed <= 3; seed++) {
      const plan = drawPlan(seed, "auto");
      const { figures } = await judge(plan, { trace: () => undefined });
      expect((await judge(plan)).figures).toEqual(figures);
    }
  });
});
