import { expect } from "vitest";
import type { Backend } from "../../../src/core/store/backend.js";
import type { Swap } from "../../../src/core/store/store.js";
import { DEPLOYMENT } from "../../tools/kit.js";
import type { After } from "./store.js";
import { withJobs } from "../../tools/with-jobs.js";

/** Reads the keys "a" and "b" now, and returns writes that are based on those reads. They set a key's counter to 1. */
export async function pendingWrites(backend: Backend, after: After) {
  const store = withJobs(backend.open(DEPLOYMENT));
  after(() => store.close());
  const swapOf = async (key: string): Promise<Swap<unknown>> => {
    const seen = await store.read(key, { mayLockForMs: undefined });
    const next = { lock: undefined, counter: 1n, retainUntil: seen.now.atMostMs + 600_000 };
    return { key, next, condition: { seen, underMetadata: true } };
  };
  const [a, b] = [await swapOf("a"), await swapOf("b")];
  const { seen } = a.condition;

  return {
    a,
    b,
    alone: () => store.swap(a.key, a.next, a.condition),
    batch: (swaps = [a, b]) => store.batches?.swapMany?.(swaps) ?? expect.fail("it has no batches"),
    job: () => store.swapJob("job", "text", seen),
    metadata: () => store.swapMetadata("text", seen.metadata?.version, seen.origin),
  };
}
