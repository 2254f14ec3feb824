/** What calls report during a quarantine, on slow servers, where most of them end in the attempt queue. */
import { expect, test } from "vitest";
import type { Locker, QuarantinedError } from "../../../src/index.js";
import { World } from "./world.js";

const WAIT = { waitMs: 2_000 };
const nothing = (): undefined => undefined;

test.each<[string, (locker: Locker, key: string) => Promise<unknown>]>([
  ["a lock", (locker, key) => locker.withLock(key, WAIT, nothing)],
  ["one busy key", (locker) => locker.withLock("k", WAIT, nothing)],
  ["two keys", (locker, key) => locker.withLock([key, `${key} too`], WAIT, nothing)],
  ["a permit", (locker, key) => locker.semaphore(key, { permits: 3 }).withPermit(WAIT, nothing)],
  ["a reader", (locker, key) => locker.readWriteLock(key).withRead(WAIT, nothing)],
  ["a writer", (locker, key) => locker.readWriteLock(key).withWrite(WAIT, nothing)],
])("every call reports the quarantine, and when it ends: %s", async (_, call) => {
  const world = new World("three Redis", 1);
  const { time } = world;
  const { locker } = await world.host(420);
  let keys = 0;

  async function callOften(): Promise<readonly (QuarantinedError | undefined)[]> {
    const errors: Promise<QuarantinedError | undefined>[] = [];
    for (let i = 0; i < 60; i++) {
      errors.push(call(locker, `key ${keys++}`).then(nothing, (error: QuarantinedError) => error));
      await time.advance(160);
    }
    return world.wait(Promise.all(errors));
  }

  await callOften();
  for (const server of world.servers) server.restart("lost");
  await world.wait(locker.acquire("first", { waitMs: 5_000 }).catch(nothing));

  const isMisleading = (error: QuarantinedError | undefined): boolean =>
    error?.code !== "QUARANTINED" || !((error.retryAfterMs ?? 0) > 10_000);
  expect((await callOften()).filter(isMisleading).slice(0, 1)).toEqual([]);
});
