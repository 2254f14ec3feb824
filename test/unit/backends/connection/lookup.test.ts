import dns from "node:dns";
import { expect, onTestFinished, test, vi } from "vitest";
import { asLookupOption, sharedLookup } from "../../../../src/backends/connection/lookup.js";
import { fakeClock } from "../fake-clock.js";

test.each([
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

test.each([
  [
    "share one lookup, and each gets the form it asked for",
    true,
    [
      [null, "::1", 6],
      [null, [{ address: "::1", family: 6 }]],
    ],
  ],
  ["start no lookup if they have been closed", false, []],
])("sockets %s", async (_, isWanted, results) => {
  const answer = (...args: unknown[]): void =>
    process.nextTick(args.at(-1) as never, null, [{ address: "::1", family: 6 }]);
  const spy = vi.spyOn(dns, "lookup").mockImplementation(answer);
  onTestFinished(() => spy.mockRestore());

  const lookup = asLookupOption((host, options) => sharedLookup(host, options, () => isWanted));
  const done = vi.fn();
  for (const all of [false, true]) lookup("a.invalid", { all }, done);
  await new Promise(setImmediate);
  expect(done.mock.calls).toEqual(results);
  expect(spy).toHaveBeenCalledTimes(isWanted ? 1 : 0);
});
