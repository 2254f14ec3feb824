/** How a session puts its operations into batches, and what it does with each outcome. */
import { describe, expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import type { BackendError } from "../../../../src/core/errors/errors.js";
import { createLocker, type Locker } from "../../../../src/index.js";
import { NO_JOB } from "../../../../src/jobs/rules/job-record.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { outcomesOf } from "../../../../src/core/store/counted-batch.js";
import { parseStoredJob } from "../../../../src/jobs/records/job-record-text.js";
import type { Caller } from "../../../../src/core/store/caller.js";
import { openSession } from "../../../../src/core/store/session.js";
import type { Store } from "../../../../src/core/store/store.js";
import { readJob } from "../../../../src/testing/conformance/one-record.js";
import { createVirtualTime } from "../../../../src/testing/index.js";
import { DEPLOYMENT } from "../../../conformance/virtual-context.js";
import { localBatches, type BatchStyle } from "../../../simulation/batches.js";
import { ALICE, BOB, proposal, putInService } from "../../../tools/kit.js";
import { drain } from "../locker/stage.js";
import { Replica } from "../../../../src/jobs/records/replica.js";
import { createJobs } from "../../../../src/jobs/index.js";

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
    async read(kind, names, intent) {
      const { gate } = state;
      state.requests.push(`read ${names.length}`);
      return inner.read(kind, names, intent).finally(() => gate);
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
  await putInService(other);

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
  caller?: Caller,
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
    expect(await acquireAll(session)).toEqual(KEYS.map(() => "quarantined"));
    expect(state.requests.filter((request) => request === "swapMetadata")).toHaveLength(1);
  });

  test("don't share a batch if a data loss lies between their reads", async () => {
    const { backend, session, other, state, holdReads } = await setUp("counted");
    const openOlder = holdReads();
    const older = acquire(session, "older");
    await drain();

    backend.restart("lost");
    await putInService(other);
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

test.each<readonly [string, number, (locker: Locker, key: string, now: Date) => Promise<unknown>]>([
  ["locks", 3, (locker, key) => locker.withLock(key, () => undefined)],
  [
    "jobs",
    7,
    (locker, name, scheduledAt) => createJobs(locker).runOnce(name, { scheduledAt }, () => undefined),
  ],
])("a locker runs 32 concurrent %s with %i requests", async (_, requests, run) => {
  const time = createVirtualTime({ seed: 1, drain });
  const { backend, store, state } = await setUp(
    "counted",
    () => ({ batches: { maxKeys: 32 } }),
    memory({ clock: time.backendClock() }),
  );
  // The locker starts a deployment of its own.
  backend.restart("lost");
  const system = time.process();
  const locker = createLocker({ backends: [{ ...backend, open: () => store }], system });
  await Promise.all([locker.withLock("first", () => undefined), time.advance(60_000)]);

  state.requests.length = 0;
  const running = Array.from({ length: 32 }, (_, i) => run(locker, `key-${i}`, new Date(system.wallMs())));
  await time.until(Promise.all(running), { limitMs: 1_000 });
  expect(state.requests, state.requests.join()).toHaveLength(requests);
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

  test("is repeated if it merges a job record", async () => {
    let batches = 0;
    const { session, other } = await setUp("counted", (sound) => ({
      write: async (writes, condition) =>
        batches++ === 0 ? writes.map(() => "unknown") : sound.write(writes, condition),
    }));
    const record = { ...NO_JOB, claim: { scheduledMs: 1_000, revision: 1 } };
    const merge = (name: string) =>
      new Replica(session).merge(name, { record, claimAgeMs: 0, mustWrite: true });
    await Promise.all(KEYS.map(merge));
    expect((await new Replica(other).read("a")).record.claim).toEqual(record.claim);
  });
});

describe("a job record that a replica has just read", () => {
  const claimOf = (scheduledMs: number) => ({
    record: { ...NO_JOB, claim: { scheduledMs, revision: scheduledMs } },
    claimAgeMs: 0,
    mustWrite: true,
  });

  test("is written twice without another read, but only for a second", async () => {
    const { session, state } = await setUp("counted");
    const replica = new Replica(session);
    await replica.read("job");
    await replica.merge("job", claimOf(1_000));
    await replica.merge("job", claimOf(2_000));
    state.nowMs += 1_001;
    await replica.merge("job", claimOf(3_000));
    expect(state.requests).toEqual(["read 1", "write 1", "write 1", "read 1", "write 1"]);
  });

  test("does not date a claim into the future after a read that was slow to arrive", async () => {
    const { session, backend, state } = await setUp("counted");
    const replica = new Replica(session);
    const reading = replica.read("job");
    state.nowMs += 700;
    await reading;
    await replica.merge("job", claimOf(1_000));

    const { job } = await readJob(backend.open(DEPLOYMENT), "job", { mayLockForMs: undefined });
    const stored = parseStoredJob(job?.value);
    expect(stored.kind === "valid" && stored.job.claimedMs).toBeLessThanOrEqual(Date.now() + 1);
  });

  test.each([true, false])(
    "never hides what another client has written since (mustWrite: %s)",
    async (mustWrite) => {
      const { session, other } = await setUp("counted");
      const replica = new Replica(session);
      await replica.merge("job", claimOf(1_000));
      await replica.read("job");
      await new Replica(other).merge("job", claimOf(2_000));

      const merged = await replica.merge("job", { ...claimOf(1_000), mustWrite });
      expect(merged.claim?.scheduledMs).toBe(2_000);
      expect((await new Replica(other).read("job")).record.claim?.scheduledMs).toBe(2_000);
    },
  );
});
