/**
 * What the memory backend cleans up, and when its fast path declines. The conformance suite tests its
 * replies.
 */
import { expect, test, vi } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { EMPTY_RECORD, type LockRecord } from "../../../src/core/protocol/lock-record.js";
import type { Store } from "../../../src/core/store/store.js";
import { readKey, swapKey } from "../../../src/testing/conformance/one-record.js";
import { openSession } from "../../../src/core/session/session.js";
import { ALICE, deploymentOf, grant, putInService } from "../../support/kit.js";

const READ = { mayLockForMs: undefined };
const DEPLOYMENT = { clockSkewMs: 0 } as never;

async function write(store: Store<unknown>, key: string, record: Partial<LockRecord>): Promise<void> {
  await swapKey(
    store,
    key,
    { ...EMPTY_RECORD, ...record },
    { seen: await readKey(store, key, READ), underMetadata: false },
  );
}

test("expired records are deleted within 1024 writes", async () => {
  const store = memory().open(DEPLOYMENT);
  await write(store, "old", { retainUntil: 0 });
  for (let i = 1; i < 1_024; i++) await write(store, "live", { retainUntil: Infinity });
  expect((await readKey(store, "old", READ)).key).toBeUndefined();
  expect((await readKey(store, "live", READ)).key).toBeDefined();
});

test("a waiter is woken until its session has closed", async () => {
  const store = memory().open(DEPLOYMENT);
  const wakeUps = store.wakeUps ?? expect.fail("no wake-ups");
  const queue = { waiting: [], reserved: { id: String(wakeUps.address("7")), until: Infinity } };
  const listener = vi.fn();
  wakeUps.watch(listener);
  await write(store, "a", { queue });
  wakeUps.close();
  await write(store, "b", { queue });
  expect(listener.mock.calls).toEqual([["7", 0]]);
});

test("the fast path casts no vote after a restart that has kept the metadata record", async () => {
  const backend = memory();
  const deployment = deploymentOf({ maxValidityMs: 20_000, clockSkewMs: 500 });
  const [session, store] = [openSession(backend, deployment), backend.open(deployment)];
  await putInService(session);
  const token = await grant(session, "held");
  const metadata = (await readKey(store, "held", READ)).metadata?.value ?? "";
  await session.close();

  backend.restart("kept");
  const request = { owner: ALICE, ttlMs: 1_000, proposal: token, token, mayHeal: false };
  expect(await store.fast?.acquire({ key: "free", ...request }, metadata)).toBeUndefined();
  expect(await store.fast?.extend({ key: "held", ...request }, metadata)).toBeUndefined();
});
