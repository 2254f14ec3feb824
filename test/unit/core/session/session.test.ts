/** What a session asks of its store. The conformance suite only sees the replies. */
import { expect, test, vi } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { MAX_RESERVED_MS } from "../../../../src/core/protocol/key-queue.js";
import { openSession } from "../../../../src/core/session/session.js";
import type { Store } from "../../../../src/core/store/store.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import { DEPLOYMENT } from "../../testing/conformance/virtual-context.js";
import { ALICE, BOB, putInService } from "../../../support/kit.js";

const LOCK = { key: "k", owner: ALICE, ttlMs: 10_000, proposal: 1n };
const TICKET = { id: "1", since: 1n, waitsMs: 10_000 };
const INSPECT = { mayLockForMs: undefined };

/** A session on a store whose clock stands still. */
async function setUp(difference: Partial<Store<unknown>> = {}, longerMs = 0, onRefused?: () => void) {
  const backend = memory({ clock: { nowMs: () => 1_000, wallMicros: () => 1_000_000n } });
  const store = { ...backend.open(DEPLOYMENT), ...difference };
  await putInService(openSession(backend, DEPLOYMENT), DEPLOYMENT);
  return {
    store,
    session: openSession({ ...backend, open: () => store }, DEPLOYMENT, {
      longerMs,
      ...(onRefused && { onRefused }),
    }),
  };
}

test("uses only the fast path once it knows that the backend votes", async () => {
  const { store, session } = await setUp();
  await session.status();
  const read = vi.spyOn(store, "read");

  for (const owner of [ALICE, BOB]) await session.acquire({ ...LOCK, owner });
  await session.extend({ ...LOCK, token: 1n, mayHeal: false });
  expect(await session.release(LOCK.key, ALICE)).toBe("released");
  expect(read).not.toHaveBeenCalled();
});

test("doesn't pass on the fast path's not-owner during a quarantine, where it would count towards revoking a lease", async () => {
  const { store, session } = await setUp();
  vi.spyOn(store.fast ?? expect.fail("no fast path"), "extend").mockResolvedValue("not-owner");
  await session.quarantine();
  await session.status();
  expect(await session.extend({ ...LOCK, token: 1n, mayHeal: false })).toMatchObject({ kind: "quarantined" });
});

test.each([
  { what: "a lock", held: {}, limitMs: DEPLOYMENT.quarantineMs },
  { what: "a long lock", held: { longTtlMs: 3_600_000 }, limitMs: DEPLOYMENT.quarantineMs + 3_600_000 },
  { what: "a reservation", held: { reserved: true as const }, limitMs: MAX_RESERVED_MS },
])(
  "takes the slow path if $what has more time left than it can have been given",
  async ({ held, limitMs }) => {
    const { store, session } = await setUp();
    await session.status();
    const fast = vi.spyOn(store.fast ?? expect.fail("no fast path"), "acquire");

    const replies: string[] = [];
    for (const remainingMs of [limitMs, limitMs + 1, 100 * limitMs]) {
      fast.mockResolvedValue({ kind: "held", remainingMs, ...held });
      // The slow path finds the key free.
      replies.push((await session.acquire({ ...LOCK, key: `k${remainingMs}` })).kind);
    }
    expect(replies).toEqual(["held", "granted", "granted"]);
  },
);

test("never grants a lock whose write keeps conflicting", async () => {
  const { session } = await setUp({ fast: undefined, write: async () => ["conflict"] });
  await expect(session.acquire(LOCK)).rejects.toMatchObject({ code: "BACKEND_BUSY" });
});

test("doesn't grant a duplicate acquire without a write, because what it has read may not be on disk", async () => {
  const { store, session } = await setUp({ fast: undefined });
  await session.acquire(LOCK);
  vi.spyOn(store, "write").mockRejectedValue(new Error("the disk has stalled"));
  await expect(session.acquire(LOCK)).rejects.toThrow("the disk has stalled");
});

test("adds its margin for several clocks to each TTL, and hides it from inspect", async () => {
  const { store, session } = await setUp({}, 500);
  const expectLeft = async (ttlMs: number): Promise<void> => {
    const { key, now } = await readKey(store, LOCK.key, INSPECT);
    expect(key?.value.lock?.expiresAt).toBe(now.atMostMs + ttlMs + 500);
    expect(await session.inspect(LOCK.key)).toMatchObject({
      lock: { remainingMs: ttlMs },
      counterLeftMs: ttlMs + 500 + DEPLOYMENT.tokenRetentionMs,
    });
  };
  await session.acquire(LOCK);
  await expectLeft(LOCK.ttlMs);
  await session.extend({ ...LOCK, ttlMs: 20_000, token: 1n, mayHeal: false });
  await expectLeft(20_000);
});

test("purges once in 500 writes, and ignores a purge that fails", async () => {
  const purge = vi.fn(() => Promise.reject(new Error("busy")));
  const { session } = await setUp({ fast: undefined, purge });
  for (let i = 0; i < 1_000; i++) await session.acquire({ ...LOCK, key: `key-${i}` });
  expect(purge).toHaveBeenCalledTimes(2);
});

test("sessions that each write only once also purge once in 500 writes", async ({ onTestFinished }) => {
  const purge = vi.fn(async () => undefined);
  const random = vi.spyOn(Math, "random");
  onTestFinished(() => random.mockRestore());

  for (let i = 0; i < 500; i++) {
    random.mockReturnValue((i + 0.5) / 500);
    const { session } = await setUp({ fast: undefined, purge });
    await session.acquire(LOCK);
  }
  expect(purge).toHaveBeenCalledTimes(1);
});

const decline = async (): Promise<undefined> => undefined;

test.each([
  ["on a session's first request", {}, false],
  ["without a fast path", { fast: undefined }, true],
  [
    "after the fast path has declined",
    { fast: { acquire: decline, extend: decline, release: decline } },
    true,
  ],
])("writes no lock for a caller that has given up meanwhile, %s", async (_, difference, knowsMetadata) => {
  const { session } = await setUp(difference);
  if (knowsMetadata) await session.status();
  let isReleased = false;
  const caller = { hasGivenUp: () => isReleased };

  const requests = [
    session.acquire(LOCK, caller),
    session.extend({ ...LOCK, token: 1n, mayHeal: true }, caller),
  ];
  isReleased = true;

  const unsent = { reason: { code: "BACKEND_NOT_SENT" } };
  expect(await Promise.allSettled(requests)).toMatchObject([unsent, unsent]);
  expect((await session.inspect(LOCK.key)).lock).toBeUndefined();
});

test.each([
  ["keeps conflicting", async () => ["conflict"] as const],
  ["fails", () => Promise.reject(new Error("no space left"))],
])("tells a waiter that the lock is held if the write of its ticket %s", async (_, write) => {
  const { store, session } = await setUp({ fast: undefined });
  session.watch?.(() => undefined);
  await session.acquire(LOCK);
  const swap = vi.spyOn(store, "write").mockImplementation(write);

  expect(await session.acquire({ ...LOCK, owner: BOB, ticket: TICKET })).toMatchObject({ kind: "held" });
  expect(swap).toHaveBeenCalled();
});

test("lets the store discard a read only if no write follows it", async () => {
  const discard = vi.fn();
  const { session } = await setUp({ fast: undefined, discard });
  await session.status();

  await session.acquire(LOCK);
  expect(discard).not.toHaveBeenCalled();
  await session.acquire({ ...LOCK, owner: BOB });
  expect(discard).toHaveBeenCalledOnce();
});

test("checks the metadata record after a reconnect, unless it has never used the store", async () => {
  let reconnect = async (): Promise<unknown> => undefined;
  const { store, session } = await setUp({ onReconnect: (listener) => void (reconnect = listener) });
  const read = vi.spyOn(store, "read");
  await reconnect();
  expect(read).not.toHaveBeenCalled();

  await session.status();
  read.mockClear();
  await reconnect();
  expect(read).toHaveBeenCalledOnce();
});

test("reports a refusal that it finds after a reconnect", async () => {
  let reconnect = async (): Promise<unknown> => undefined;
  const onRefused = vi.fn();
  const { store, session } = await setUp(
    { onReconnect: (listener) => void (reconnect = listener) },
    0,
    onRefused,
  );
  await session.status();
  const { metadata, origin } = await store.read([], INSPECT);
  await store.swapMetadata(
    String(metadata?.value).replace(DEPLOYMENT.list.id, "other"),
    metadata?.version,
    origin,
  );

  await expect(reconnect()).rejects.toMatchObject({ code: "BACKEND_METADATA_MISMATCH" });
  expect(onRefused).toHaveBeenCalledOnce();
});

test("neither frees a key nor raises its counter under the metadata record of a newer version", async () => {
  const { store, session } = await setUp();
  const { metadata, origin } = await store.read([], INSPECT);
  await store.swapMetadata("ql2 v.c0ffee", metadata?.version, origin);

  await expect(session.forceRelease("k")).rejects.toThrow("newer version");
  await expect(session.raiseCounter("k", 7n)).rejects.toThrow("newer version");
});
