import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { memoryGuard } from "../../../../src/guard/memory.js";
import {
  AbortedError,
  createLocker,
  isLockLost,
  LeaseLostError,
  OutcomeUnknownError,
  RolledBackError,
  StaleTokenError,
  type Lease,
  type Locker,
} from "../../../../src/index.js";
import { loseLease } from "../../../../src/testing/index.js";

const LEASE = { key: "k", token: 1 };
const lost = new LeaseLostError(LEASE, "expired");
const unknown = new OutcomeUnknownError("k", "its reply was lost", lost);
const wrapped = (cause: unknown, depth = 1): unknown =>
  depth === 0 ? cause : wrapped(new Error("Failed query", { cause }), depth - 1);
const abortError = (reason?: unknown): Promise<unknown> =>
  sleep(1, undefined, { signal: AbortSignal.abort(reason) }).catch((error: unknown) => error);
const circular = new Error("circular");
circular.cause = circular;

test.for(
  Object.entries({
    LEASE_LOST: lost,
    STALE_TOKEN: new StaleTokenError("k", { token: 1, highest: 2 }),
    "Node's ABORT_ERR": await abortError(lost),
    "a rollback in an ORM's wrapper": wrapped(new RolledBackError("k", { why: "it has ended" }, lost)),
    "an AggregateError": new AggregateError([new Error("declined"), lost]),
  }),
)("%s says that the lock was lost", ([, error]) => expect(isLockLost(error)).toBe(true));

test.for(
  Object.entries({
    "another rollback": new RolledBackError("k"),
    "another abort": await abortError(),
    "an aborted wait": new AbortedError("k"),
    "a released lease": new LeaseLostError(LEASE, "released"),
    "a lease that is too short": new LeaseLostError(LEASE, "too-short"),
    "an unknown outcome": wrapped(unknown),
    "an unknown outcome beside a loss": new AggregateError([lost, unknown]),
    "an unknown outcome far below a loss": Object.assign(new LeaseLostError(LEASE), {
      cause: wrapped(new OutcomeUnknownError("k"), 50),
    }),
    "a circular chain": circular,
    "a getter that throws": Object.defineProperty({}, "cause", { get: () => expect.fail("thrown") }),
    nothing: undefined,
  }),
)("%s doesn't", ([, error]) => expect(isLockLost(error)).toBe(false));

test("a loss shows even if the signal had already aborted for a timeout", async () => {
  await using locker = createLocker({ backends: [memory()] });
  locker.on("warning", () => undefined);
  const outcome = locker.withLock("k", { callbackTimeoutMs: 1 }, async (lease) => {
    await once(lease.signal, "abort");
    await loseLease(lease);
    memoryGuard().check(lease);
  });
  await expect(outcome).rejects.toSatisfy(isLockLost);
});

type Callback = (lease: Pick<Lease, "signal" | "remainingMs" | "assertHeld">) => Promise<never>;

describe.each<[string, (locker: Locker, callback: Callback) => Promise<unknown>]>([
  ["a lock", (locker, callback) => locker.withLock("k", callback)],
  ["several keys", (locker, callback) => locker.withLock(["a", "b"], callback)],
  ["a permit", (locker, callback) => locker.semaphore("k", { permits: 2 }).withPermit(callback)],
  ["a reader", (locker, callback) => locker.readWriteLock("k").withRead(callback)],
  ["a writer", (locker, callback) => locker.readWriteLock("k").withWrite(callback)],
])("what the callback of %s throws", (_, call) => {
  /** Resolves to what `isLockLost` says of the very error that was thrown after `before`. */
  async function verdict(
    before: (lease: Lease, locker: Locker) => unknown,
    thrown: unknown,
  ): Promise<boolean> {
    await using locker = createLocker({ backends: [memory()] });
    locker.on("warning", () => undefined);
    const outcome = call(locker, async (lease) => {
      await before(lease as Lease, locker);
      throw thrown;
    });
    await expect(outcome).rejects.toBe(thrown);
    return isLockLost(thrown);
  }
  const canceled = (): Error => Object.freeze(new Error("canceled"));

  test("says that the lock was lost, if it was", async () => {
    expect(await verdict(loseLease, canceled())).toBe(true);
    expect(await verdict((_lease, locker) => void locker.close(), canceled())).toBe(true);
    expect(await verdict(() => undefined, canceled())).toBe(false);
  });

  test("doesn't if it is a string, or includes an unknown outcome", async () => {
    expect(await verdict(loseLease, "canceled")).toBe(false);
    expect(await verdict(loseLease, wrapped(new OutcomeUnknownError("k")))).toBe(false);
  });
});

test("a callback's own release is no loss", async () => {
  await using locker = createLocker({ backends: [memory()] });
  const outcome = locker.withLock("k", (lease) =>
    lease.release().then(() => Promise.reject(new Error("no"))),
  );
  await expect(outcome).rejects.not.toSatisfy(isLockLost);
});
