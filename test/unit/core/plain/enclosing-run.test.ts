/** A try in a process that `quorum-lock run` has started. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { LockRead } from "../../../../src/core/locker/query/lock-read.js";
import type { Locker } from "../../../../src/index.js";
import { startedClient, startedStage } from "../locker/stage.js";

afterEach(() => void vi.unstubAllEnvs().restoreAllMocks());

const job = (): string => "ran";

/** The wrapper holds the key, and has named its lock in the environment. */
async function wrapped(key: string) {
  const { stage, locker: wrapper } = await startedStage();
  const { locker } = await startedClient(stage);
  const lease = await stage.wait(wrapper.acquire(key));
  vi.stubEnv("QUORUM_LOCK_KEY", key).stubEnv("QUORUM_LOCK_TOKEN", String(lease.token));
  return { stage, wrapper, locker, lease };
}

describe.each<[string, string, (locker: Locker) => Promise<unknown>]>([
  ["tryAcquire", "k", (locker) => locker.tryAcquire("k")],
  ["tryWithLock", "k", (locker) => locker.tryWithLock("k", job)],
  ["a minimum hold", "k", (locker) => locker.tryWithLock("k", { minHoldMs: 300_000 }, job)],
  ["several keys", "k", (locker) => locker.tryWithLock(["a", "k"], job)],
  ["tryWithWrite", "k", (locker) => locker.readWriteLock("k").tryWithWrite(job)],
  ["tryWithPermit", "k#permit-1", (locker) => locker.semaphore("k", { permits: 1 }).tryWithPermit(job)],
  ["a permit's tryAcquire", "k#permit-1", (locker) => locker.semaphore("k", { permits: 1 }).tryAcquire()],
])("%s", (_, key, attempt) => {
  const BLOCKED = { code: "LOCK_HELD", key: "k", heldHere: false, message: expect.stringContaining("run") };

  test("fails if its own wrapper holds the key", async () => {
    const { stage, locker } = await wrapped(key);
    expect(await stage.error(attempt(locker))).toMatchObject(BLOCKED);
  });

  test("fails if that wrapper has several keys", async () => {
    const { stage, locker, lease } = await wrapped(key);
    vi.unstubAllEnvs().stubEnv("QUORUM_LOCK_TOKENS", JSON.stringify({ other: "1", [key]: `${lease.token}` }));
    expect(await stage.error(attempt(locker))).toMatchObject(BLOCKED);
  });

  test("skips once the key has another holder", async () => {
    const { stage, wrapper, locker, lease } = await wrapped(key);
    await stage.wait(lease.release().then(() => wrapper.acquire(key)));
    expect(await stage.wait(attempt(locker))).toBeUndefined();
  });

  test("reads nothing if the wrapper has another key", async () => {
    const { stage, locker } = await wrapped(key);
    vi.stubEnv("QUORUM_LOCK_KEY", "other").stubEnv("QUORUM_LOCK_TOKENS", "not JSON");
    const read = vi.spyOn(LockRead.prototype, "isHeldWith");
    expect(await stage.wait(attempt(locker))).toBeUndefined();
    expect(read).not.toHaveBeenCalled();
  });
});

test("a full semaphore skips, although the wrapper has the plain lock of its name", async () => {
  const { stage, wrapper, locker } = await wrapped("k");
  const theirs = wrapper.semaphore("k", { permits: 2 });
  await stage.wait(Promise.all([theirs.acquire(), theirs.acquire()]));
  expect(await stage.wait(locker.semaphore("k", { permits: 2 }).tryWithPermit(job))).toBeUndefined();
});
