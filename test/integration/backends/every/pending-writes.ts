import type { Backend } from "../../../../src/core/store/backend.js";
import { lockWrite, writeOne } from "../../../../src/core/store/records.js";
import type { Write, Writes } from "../../../../src/core/store/store.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import { DEPLOYMENT } from "../../../support/kit.js";
import type { After } from "./store.js";

/**
 * Reads the keys "a" and "b" now, and returns writes that are based on those reads. They set a key's counter
 * to 1.
 */
export async function pendingWrites(backend: Backend, after: After) {
  const store = backend.open(DEPLOYMENT);
  after(() => store.close());
  const writeOf = async (key: string): Promise<Write<unknown>> => {
    const seen = await readKey(store, key, { mayLockForMs: undefined });
    const next = { lock: undefined, counter: 1n, retainUntil: seen.now.atMostMs + 600_000 };
    return lockWrite(key, next, seen);
  };
  const [a, b] = [await writeOf("a"), await writeOf("b")];
  const { seen } = a;
  const condition = { seen, underMetadata: true };

  return {
    a,
    b,
    alone: () => writeOne(store, a, condition),
    batch: (writes: Writes<unknown> = [a, b]) => store.write(writes, condition),
    metadata: () => store.swapMetadata("text", seen.metadata?.version, seen.origin),
  };
}
