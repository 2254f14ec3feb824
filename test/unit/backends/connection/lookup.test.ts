import dns from "node:dns";
import { expect, it, onTestFinished, vi } from "vitest";
import { sharedLookup } from "../../../../src/backends/connection/lookup.js";
import { fakeClock } from "../fake-clock.js";

it.each([
  [999, 2],
  [1_000, 1],
  [60_000, 1],
])("two names whose lookups have failed after %i ms are looked up %i at a time", async (ms, atOnce) => {
  const advance = fakeClock();
  const pending: ((error: Error) => void)[] = [];
  const spy = vi
    .spyOn(dns, "lookup")
    .mockImplementation((...args: unknown[]) => void pending.push(args.at(-1) as never));
  onTestFinished(() => spy.mockRestore());

  /** Resolves to how many lookups ran at once. */
  const lookUpBoth = async (): Promise<number> => {
    const both = Promise.allSettled(
      ["a", "b"].map((name) => sharedLookup(`${name}-${ms}.invalid`, {}, () => true)),
    );
    let most = 0;
    for (let turn = 0; turn < 2; turn++) {
      await new Promise(setImmediate);
      most = Math.max(most, pending.length);
      advance(ms);
      for (const fail of pending.splice(0)) fail(new Error("EAI_AGAIN"));
    }
    await both;
    return most;
  };
  expect([await lookUpBoth(), await lookUpBoth()]).toEqual([2, atOnce]);
});
