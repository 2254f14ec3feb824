/** How a session puts its operations into batches, and what it does with each outcome. */
import { describe, expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import type { BackendError } from "../../../../src/core/errors/errors.js";
import { createLocker } from "../../../../src/index.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { outcomesOf } from "../../../../src/core/store/counted-batch.js";
import type { Requester } from "../../../../src/core/store/requester.js";
import { openSession } from "../../../../src/core/session/session.js";
import type { Store } from "../../../../src/core/store/store.js";
import { createVirtualTime } from "../../../../src/testing/index.js";
import { DEPLOYMENT } from "../../testing/conformance/virtual-context.js";
import { localBatches, type BatchStyle } from "../../../simulation/batches.js";
import { ALICE, BOB, proposal, putInService } from "../../../support/kit.js";
import { drain } from "../locker/stage.js";

type Sound = ReturnType<typeof localBatches>;
const KEYS = ["a", "b", "c", "d"];

/**
 * A session on a store without a fast path, which logs its requests. `gate` delays the replies to its reads.
 */
async function setUp(
  style: BatchStyle,
  difference: (sound: Sound) => Partial<Sound> = () => ({}),
  backend = memory(),
) {
  const plain = backend.open(DEPLOYMENT);
  const sound = localBatches(plain, style);
  const state = { requests: [] as string[], nowMs: 0, gate: Promise.resolve() };
  const inner = { ...plain, ...sound, ...difference(sound) };
  const store: Store<unknown> = {
    ...inner,
    fast: undefined,
    async read(names, intent) {
      const { gate } = state;
      state.requests.push(`read ${names.length}`);
      return inner.read(names, intent).finally(() => gate);
    },
    write: (writes, condition) => (
      state.requests.push(`write ${writes.length}`),
      inner.write(writes, condition)
    ),
    swapMetadata: (...args) => (state.requests.push("swapMetadata"), inner.swapMetadata(...args)),
    close: () => (state.requests.push("close"), inner.close()),
  };
  const session = openSession({ ...backend, open: () => store }, DEPLOYMENT, {
    monotonicMs: () => state.nowMs,
  });
  const other = openSession(backend, DEPLOYMENT);
  await putInService(other, DEPLOYMENT);

  const holdReads = (): (() => void) => {
    let open = (): void => undefined;
    state.gate = new Promise((resolve) => (open = resolve));
    return open;
  };
  return { backend, store, session, other, state, holdReads };
}

async function acquire(
  session: BackendSession,
  key: string,
  owner = ALICE,
  caller?: Requester,
): Promise<string> {
  const request = { key, owner, ttlMs: 10_000, proposal: proposal() };
  return session.acquire(request, caller).then(
    ({ kind }) => kind,
    (error: BackendError) => `${error.code}, effect ${error.effect}`,
  );
}

const acquireAll = (session: BackendSession) => Promise.all(KEYS.map((key) => acquire(session, key)));

describe("concurrent operations", () => {
  test("share one request of each kind", async () => {
    const { session, state } = await setUp("counted");
    await acquireAll(session);
    await Promise.all(KEYS.map((key) => session.release(key, ALICE)));
    await acquire(session, "alone");
    expect(state.requests).toEqual(["read 4", "write 4", "write 4", "read 1", "write 1"]);
  });

  test("wait while four requests are in flight, and are not sent once their callers have given up", async () => {
    const { session, state, holdReads } = await setUp("counted");
    const open = holdReads();
    const replies: Promise<string>[] = [];
    for (let i = 0; i < 8; i++) {
      if (i === 6) state.nowMs += 2_001;
      const untilMs = state.nowMs + 2_000;
      replies.push(acquire(session, `key-${i}`, ALICE, { hasGivenUp: () => state.nowMs > untilMs }));
      await drain();
    }
    expect(state.requests).toEqual(["read 1", "read 1", "read 1", "read 1"]);

    open();
    const overdue = "BACKEND_NOT_SENT, effect none";
    expect((await Promise.all(replies)).slice(3)).toEqual([overdue, overdue, overdue, "granted", "granted"]);
    expect(state.requests).toContain("read 2");
  });

  test("are sent although their own turn has blocked the event loop", async () => {
    const { session, state } = await setUp("counted");
    await acquire(session, "a");
    const released = session.release("a", ALICE);
    state.nowMs += 3_000;
    expect(await released).toBe("released");
  });

  test("stay in one batch after the store has skipped them because of another one", async () => {
    const { session, other, state, holdReads } = await setUp("transaction");
    const open = holdReads();
    const replies = acquireAll(session);
    await drain();
    await acquire(other, "b", BOB);
    open();
    expect(await replies).toEqual(["granted", "held", "granted", "granted"]);
    expect(state.requests.toSorted()).toEqual(["read 1", "read 4", "write 3", "write 4"]);
  });

  test("are sent before the store is closed", async () => {
    const { session, state } = await setUp("counted");
    await acquireAll(session);
    await Promise.allSettled([...KEYS.map((key) => session.release(key, ALICE)), session.close()]);
    expect(state.requests.slice(2)).toEqual(["write 4", "close"]);
  });

  test("replace a lost metadata record only once", async () => {
    const { backend, session, state } = await setUp("counted");
    backend.restart("lost");
    expect(await acquireAll(session)).toEqual(KEYS.map(() => "blank"));
    expect(state.requests.filter((request) => request === "swapMetadata")).toHaveLength(1);
  });

  test("don't share a batch if a data loss lies between their reads", async () => {
    const { backend, session, other, state, holdReads } = await setUp("counted");
    const openOlder = holdReads();
    const older = acquire(session, "older");
    await drain();

    backend.restart("lost");
    await putInService(other, DEPLOYMENT);
    const openNewer = holdReads();
    const newer = acquire(session, "newer");
    await drain();
    // The newer write comes first, so a shared batch would be checked against its metadata record.
    openNewer();
    openOlder();
    await Promise.all([older, newer]);

    // The older write has conflicted, and was repeated after a new read.
    expect(state.requests).toEqual(["read 1", "read 1", "write 1", "write 1", "read 1", "write 1"]);
  });
});

test("a locker runs 32 concurrent locks with 3 requests", async () => {
  const time = createVirtualTime({ seed: 1, drain });
  const { backend, store, state } = await setUp(
    "counted",
    () => ({ batches: { maxKeys: 32 } }),
    memory({ clock: time.backendClock() }),
  );
  // The locker sets up a membership of its own.
  backend.restart("lost");
  const system = time.process();
  const locker = createLocker({ backends: [{ ...backend, open: () => store }], system });
  await Promise.all([locker.withLock("first", () => undefined), time.advance(60_000)]);

  state.requests.length = 0;
  const running = Array.from({ length: 32 }, (_, i) => locker.withLock(`key-${i}`, () => undefined));
  await time.until(Promise.all(running), { limitMs: 1_000 });
  expect(state.requests, state.requests.join()).toHaveLength(3);
});

describe("a write whose outcome is unknown", () => {
  test("is one that a short count leaves unexplained", async () => {
    const versions = ["v1", "v2", "v3"];
    const written = { version: "v1" };
    expect(await outcomesOf(versions, 1, async () => ["v1", "x", "y"])).toEqual([
      written,
      "conflict",
      "conflict",
    ]);
    expect(await outcomesOf(versions, 2, async () => ["v1", "x", "y"])).toEqual([
      written,
      "unknown",
      "unknown",
    ]);
    expect(await outcomesOf(versions, 1, () => Promise.reject(new Error("lost")))).toEqual([
      "unknown",
      "unknown",
      "unknown",
    ]);
  });

  test("fails with an unknown effect, so that the locker releases it, and is not repeated", async () => {
    const { session, other, state } = await setUp("counted", (sound) => ({
      write: async (writes, condition) =>
        (await sound.write(writes, condition)).map((outcome, i) => (i === 1 ? "unknown" : outcome)),
    }));
    expect(await acquireAll(session)).toEqual([
      "granted",
      "BACKEND_REFUSED, effect unknown",
      "granted",
      "granted",
    ]);
    expect(state.requests).toEqual(["read 4", "write 4"]);
    expect((await other.inspect("b")).lock?.owner).toBe(ALICE);
  });
});
