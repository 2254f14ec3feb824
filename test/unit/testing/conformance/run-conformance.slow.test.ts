/** `runConformance`, as the author of an adapter uses it. */
import { expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import type { Backend } from "../../../../src/index.js";
import { conformanceCases } from "../../../../src/testing/conformance.js";
import { runConformance } from "../../../../src/testing/index.js";
import { changed } from "../../../support/vitest/changed.js";

const only = "of several swaps on one read";

function withWrite(outcome: () => Promise<"written">): Backend {
  const backend = memory();
  return {
    ...backend,
    open: (deployment) => changed(backend.open(deployment), { write: async () => [await outcome()] }),
  };
}

test("passes every case for a correct backend, and closes each one", { timeout: 120_000 }, async () => {
  let open = 0;
  const make = () => {
    const backend = memory();
    open++;
    const close = (): void => void open--;
    return { backend, wipe: () => backend.restart("lost"), restart: () => backend.restart("kept"), close };
  };
  const { passed, skipped } = await runConformance(make, { concurrency: 100, toleranceMs: 1_000 });

  const inapplicable = conformanceCases.filter(({ needs = [] }) =>
    needs.some((need) => need === "durable" || need === "wall-clock"),
  );
  expect([...skipped].sort()).toEqual(inapplicable.map(({ name }) => name).sort());
  expect(passed).toHaveLength(conformanceCases.length - skipped.length);
  expect(open).toBe(0);
});

test.for(["has just been set up", "the clock was set back"])(
  "accepts a quarantine on a clock with fractions of a millisecond: %s",
  async (name) => {
    const clock = { nowMs: () => 1_000.25, wallMicros: () => BigInt(Date.now()) * 1_000n };
    const make = () => {
      const memoryBackend = memory({ clock });
      const capabilities = { ...memoryBackend.capabilities, expiryClock: "wall" } as const;
      return { backend: { ...memoryBackend, capabilities }, wipe: () => memoryBackend.restart("lost") };
    };
    expect((await runConformance(make, { only: name })).passed).toHaveLength(1);
  },
);

test("rejects with the cases that a backend fails", async () => {
  await expect(runConformance(() => withWrite(async () => "written"), { only })).rejects.toThrow(
    /^1 of 1 conformance cases failed:\n {2}of several swaps.*: 8 of 8 swaps/,
  );
});

test("fails a case that hangs", async () => {
  const hanging = (): Backend => withWrite(() => new Promise(() => undefined));
  await expect(runConformance(hanging, { only, timeoutMs: 50 })).rejects.toThrow("did not finish in 50 ms");
});

test("doesn't pass if no case matches", async () => {
  await expect(runConformance(() => memory(), { only: "no such case" })).rejects.toMatchObject({
    option: "only",
  });
});

test("doesn't expect a store without a wall clock to clamp proposals", async () => {
  const make = () => ({ backend: memory(), hasWallClock: false });
  expect(await runConformance(make, { only: "is clamped" })).toMatchObject({
    passed: [],
    skipped: [expect.any(String)],
  });
});
