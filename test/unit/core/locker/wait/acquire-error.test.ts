import { expect, test } from "vitest";
import type { Locker, QuorumLockError } from "../../../../../src/index.js";
import { createStage, startedClient, wipe } from "../stage.js";

const WAIT = { waitMs: 2_000 };
const nothing = (): void => undefined;

test.each<[string, (locker: Locker, key: string) => Promise<unknown>]>([
  ["a lock", (locker, key) => locker.withLock(key, WAIT, nothing)],
  ["one busy key", (locker) => locker.withLock("k", WAIT, nothing)],
  ["two keys", (locker, key) => locker.withLock([key, `${key} too`], WAIT, nothing)],
  ["a permit", (locker, key) => locker.semaphore(key, { permits: 3 }).withPermit(WAIT, nothing)],
  ["a reader", (locker, key) => locker.readWriteLock(key).withRead(WAIT, nothing)],
  ["a writer", (locker, key) => locker.readWriteLock(key).withWrite(WAIT, nothing)],
])("a call that ends in the attempt queue reports the quarantine, and when it ends: %s", async (_, call) => {
  const stage = createStage({ inProcess: false });
  const { locker, links } = await startedClient(stage, { ttlMs: 30_000 });
  for (const link of links) link.setDelay({ toMs: [200, 200], backMs: [200, 200] });
  wipe(stage);
  const { retryAfterMs = 0 } = (await stage.error(locker.acquire("first", { waitMs: 10_000 }))) as {
    retryAfterMs?: number;
  };
  const endsAtMs = stage.time.trueMs() + retryAfterMs;

  const reports: Promise<string>[] = [];
  for (let i = 0; i < 200; i++) {
    const report = (error: QuorumLockError & { retryAfterMs?: number }): string => {
      const offMs = Math.abs(stage.time.trueMs() + (error.retryAfterMs ?? Infinity) - endsAtMs);
      return offMs < 1_000 ? error.code : `${error.message}, off by ${offMs} ms`;
    };
    reports.push(call(locker, `key ${i}`).then(() => "granted", report));
    await stage.time.advance(20);
  }
  expect([...new Set(await stage.wait(Promise.all(reports)))]).toEqual(["QUARANTINED"]);
});
