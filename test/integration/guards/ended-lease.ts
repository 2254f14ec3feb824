import { randomUUID } from "node:crypto";
import { expect, onTestFinished } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import type { LeaseLike } from "../../../src/guard/shared/lease.js";
import { createLocker, isLockLost, type Locker, type LockerEvents } from "../../../src/index.js";
import { loseLease } from "../../../src/testing/index.js";

/** A locker in memory, and the writes that it has reported as rejected. */
export function watchedLocker(): { locker: Locker; rejections: LockerEvents["writeRejected"][] } {
  const locker = createLocker({ backends: [memory()] });
  const rejections: LockerEvents["writeRejected"][] = [];
  locker.on("writeRejected", (event) => rejections.push(event));
  locker.on("warning", () => undefined);
  onTestFinished(async () => void (await locker.close()));
  return { locker, rejections };
}

/**
 * Fails unless `pass` refuses a lease that has ended, accepts its bare key and token, and reports each
 * rejection once. `stopsForSignal` is for a guard that commits, and so must heed the signal too.
 */
export async function expectEndedLeaseRefused(
  pass: (lease: LeaseLike) => unknown,
  { stopsForSignal = false } = {},
): Promise<void> {
  const { locker, rejections } = watchedLocker();
  const errorOf = async (lease: LeaseLike): Promise<unknown> => {
    try {
      return void (await pass(lease));
    } catch (error) {
      return error;
    }
  };
  const lease = await locker.acquire(randomUUID());
  const { key, token } = lease;

  const toldToStop = { key, token, signal: AbortSignal.abort(), remainingMs: 1 };
  expect(await errorOf(lease)).toBeUndefined();
  expect((await errorOf(toldToStop)) !== undefined).toBe(stopsForSignal);

  await loseLease(lease);
  const refusal = await errorOf(lease);
  expect(refusal).toMatchObject({ code: "ROLLED_BACK", message: expect.stringContaining("{ key, token }") });
  expect(isLockLost(refusal)).toBe(true);
  expect(await errorOf({ key, token })).toBeUndefined();

  const next = await locker.acquire(key);
  expect(await errorOf(next)).toBeUndefined();
  expect(await errorOf(lease)).toMatchObject({ code: "STALE_TOKEN" });
  expect(rejections).toMatchObject([
    { key, token, code: "ROLLED_BACK" },
    { key, token, code: "STALE_TOKEN", highest: next.token },
  ]);
}
