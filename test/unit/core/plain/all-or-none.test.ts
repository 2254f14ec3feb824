/** A call that needs several locks never starts with one that has expired while it waited for the others. */
import { expect, test } from "vitest";
import { BackendError } from "../../../../src/core/errors/errors.js";
import type { FastPath } from "../../../../src/core/store/store.js";
import type { Backend, Locker } from "../../../../src/index.js";
import { SLOTS } from "../../../../src/core/recipes/read-write/read-write.js";
import { createStage, startedClient } from "../locker/stage.js";

const OPTIONS = { ttlMs: 500, waitMs: 3_000 };

async function setUp() {
  const stage = createStage({ n: 1 });
  const other = (await startedClient(stage, { ttlMs: 10_000 })).locker;

  // From here on, new clients can't renew the keys that the test names.
  const unrenewable = new Set<string>();
  const refused = new Set<string>();
  const backend = stage.memoryBackends[0] as Backend;
  const { open } = backend;
  const openRefusing: Backend["open"] = (deployment) => {
    const store = open(deployment);
    const fast = store.fast as FastPath;
    const extend: FastPath["extend"] = async (request, ...rest) => {
      if (!unrenewable.has(request.key)) return fast.extend(request, ...rest);
      refused.add(request.key);
      throw new BackendError("BACKEND_WRONG_TYPE", { backend: backend.name, detail: "not this key" });
    };
    return { ...store, fast: { ...fast, extend } };
  };
  Object.assign(backend, { open: openRefusing });
  const { locker } = await startedClient(stage);

  /** Lets the leases on these keys expire, and expects the call to start with valid ones all the same. */
  async function expectStartsOver(running: Promise<unknown>, keys: readonly string[]): Promise<void> {
    for (const key of keys) unrenewable.add(key);
    await stage.time.advance(600);
    unrenewable.clear();
    expect(refused.size).toBeGreaterThan(0);
    expect(await stage.wait(running)).toBe("ran");
  }
  return { stage, other, locker, expectStartsOver };
}

const job = (lease: { assertHeld(): void }): string => (lease.assertHeld(), "ran");
const write = (locker: Locker) => locker.readWriteLock("k").withWrite(OPTIONS, job);
const writeInside = (locker: Locker) =>
  locker.withLock("k", { reentrant: true }, () =>
    locker.readWriteLock("k").withWrite({ ...OPTIONS, reentrant: true }, job),
  );
const slots = Array.from({ length: SLOTS }, (_, i) => `k#slot-${i + 1}`);

test.for([
  { what: "its plain lock", keys: ["k"], call: write },
  { what: "its slots", keys: slots, call: write },
  { what: "its slots, beside a borrowed plain lock", keys: slots, call: writeInside },
])("a writer that waits for a reader starts over after the expiry of $what", async ({ keys, call }) => {
  const { stage, other, locker, expectStartsOver } = await setUp();
  void other.readWriteLock("k").withRead(() => stage.time.sleep(800));
  await stage.time.advance(10);
  await expectStartsOver(call(locker), keys);
});

test("a list of keys starts over if the first has expired while it waited for the second", async () => {
  const { stage, other, locker, expectStartsOver } = await setUp();
  const holdFor = (key: string, ms: number): void => void other.withLock(key, () => stage.time.sleep(ms));
  // The keys are never free at once, so the call ends up keeping "a" while it waits for "b".
  holdFor("b", 1_200);
  await stage.time.advance(10);
  const running = locker.withLock(["a", "b"], OPTIONS, job);
  await stage.time.advance(1_100);
  holdFor("a", 200);
  holdFor("b", 1_000);
  await stage.time.advance(250);
  await expectStartsOver(running, ["a"]);
});
