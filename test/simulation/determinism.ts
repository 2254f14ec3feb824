/**
 * The same seed gives the same trace, byte for byte; `npm run test:newest-node` compares two versions of
 * Node.
 */
import { expect, test } from "vitest";
import type { Drain } from "./drain.js";
import { judge } from "./judge.js";
import { drawPlan } from "./plan.js";
import { PROFILES, type ProfileName } from "./profiles.js";
import { traceText } from "./timeline.js";

export const PROFILE_NAMES = Object.keys(PROFILES) as readonly ProfileName[];

export async function trace(seed: number, name: ProfileName, drain?: Drain): Promise<readonly string[]> {
  const lines: string[] = [];
  await judge(drawPlan(seed, name), {
    trace: (line) => lines.push(traceText(line)),
    ...(drain === undefined ? {} : { drain }),
  });
  return lines;
}

/**
 * "turn" waits for a turn of the event loop at each event; "tick" is the cheap way that all other tests use.
 */
export function itIsDeterministicIn(names: readonly ProfileName[]): void {
  test.each(names)("determines a whole world of profile %s, however promises are drained", async (name) => {
    const first = await trace(3, name, "tick");
    expect(first.length).toBeGreaterThan(50);
    expect(await trace(3, name, "turn")).toEqual(first);
  });
}
