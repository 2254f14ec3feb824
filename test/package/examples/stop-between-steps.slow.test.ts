import { once } from "node:events";
import { createLocker } from "../../../src/index.js";
import { memory } from "../../../src/backends/memory.js";
import { expect, test, vi } from "vitest";
import { runSteps } from "../../../examples/recipes/stop-between-steps.js";

test("a callback that is asked to stop finishes its step, skips the rest and releases its lock", async () => {
  const locker = createLocker({ backends: [memory()] });
  const stopping = new AbortController();
  const second = vi.fn(async () => undefined);
  let closed: ReturnType<typeof locker.close> | undefined;
  const first = async (signal: AbortSignal): Promise<void> => {
    stopping.abort();
    closed = locker.close({ drainMs: 60_000 });
    expect(signal.aborted).toBe(false);
  };

  await expect(runSteps(locker, stopping.signal, [first, second])).rejects.toMatchObject({
    name: "AbortError",
  });
  expect(second).not.toHaveBeenCalled();
  expect(await closed).toMatchObject({ unreleased: [] });
});

test("a step that outlasts the drain sees its signal abort", async () => {
  const locker = createLocker({ backends: [memory()] });
  const step = async (signal: AbortSignal): Promise<void> => {
    void locker.close({ drainMs: 1 });
    await once(signal, "abort");
  };
  await expect(runSteps(locker, new AbortController().signal, [step])).rejects.toMatchObject({
    code: "LEASE_LOST",
  });
});
