/** The tickets and delays of waiters in the backends' queues. */
import { openSession } from "../../../../../src/core/session/session.js";
import { describe, expect, test } from "vitest";
import { WaitQueue } from "../../../../../src/core/locker/wait/wait-queue.js";
import { createLocker } from "../../../../../src/core/api/create-locker.js";
import { memory } from "../../../../../src/backends/memory.js";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import type { Ticket } from "../../../../../src/core/protocol/key-queue.js";
import type { FastPath } from "../../../../../src/core/store/store.js";
import type { Backend } from "../../../../../src/core/store/backend.js";
import { processSystem } from "../../../../../src/core/locker/time/system.js";
import { NEVER } from "../../../../../src/core/locker/time/interruption.js";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import type { System } from "../../../../../src/core/protocol/time.js";
import type { Endpoint } from "../../../../../src/core/locker/endpoint/endpoint.js";
import type { LostAttempt } from "../../../../../src/core/locker/vote/outcome.js";
import { createVirtualTime, faulty } from "../../../../../src/testing/index.js";
import { ANY_DEPLOYMENT, createStage, drain, startedClient } from "../stage.js";
import { captureWarnings } from "../../../../support/capture-warnings.js";

const TICKETS = 12;

const REFUSED = { asked: 1, mayHaveGranted: () => false } as unknown as LostAttempt;

/** The wait queue of a new locker with one backend. */
function queueOn(system: System): WaitQueue {
  return new WaitQueue(internalsOf(createLocker({ backends: [memory()], system })).context);
}

function namesOf(random: number): readonly string[] {
  const queue = queueOn({ ...processSystem, random: () => random });
  return Array.from({ length: TICKETS }, () => queue.enter("k", 0)?.ticket(1_000).id ?? "");
}

describe("the names of waiters", () => {
  test("are digits, and those of one locker all sort before those of another, on any backend", () => {
    const [one, other] = [namesOf(0.000_000_012_3), namesOf(0.2)] as const;
    for (const name of [...one, ...other]) expect(name).toMatch(/^\d{10,}$/);
    expect(new Set([...one, ...other]).size).toBe(2 * TICKETS);
    expect([...other, ...one].sort().slice(0, TICKETS).toSorted()).toEqual(one.toSorted());
  });
});

describe("an attempt that is lost", () => {
  test("releases its votes with its ticket while its wait continues", async () => {
    captureWarnings(/^LOST_BEFORE_RELEASE/);
    const released: (Ticket | undefined)[] = [];
    const seen = (backend: Backend): Backend => ({
      ...backend,
      open(deployment) {
        const store = backend.open(deployment);
        const { fast } = store as { readonly fast: FastPath };
        return {
          ...store,
          fast: {
            ...fast,
            release(key, owner, ticket) {
              if (key === "k") released.push(ticket);
              return fast.release(key, owner, ticket);
            },
          },
        };
      },
    });
    const stores = [memory(), memory()];
    const holder = createLocker({ backends: stores });
    const waiter = createLocker({ backends: stores.map(seen), maxRetryDelayMs: 10 });
    await (await waiter.acquire("start")).release();
    const lease = await holder.acquire("k");
    // The lock is gone on one of two backends, so the waiter gets one grant and one "held".
    await openSession(stores[0] as Backend, ANY_DEPLOYMENT).forceRelease("k");
    const abort = new AbortController();
    const waits = waiter
      .acquire("k", { waitMs: 60_000, signal: abort.signal })
      .catch((error: unknown) => error);
    const until = performance.now() + 10_000;
    while (!released.some((ticket) => ticket !== undefined) && performance.now() < until) {
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(released.find((ticket) => ticket !== undefined)).toMatchObject({
      id: expect.stringMatching(/^\d+\|/) as unknown,
      // The ticket doesn't cover the whole wait, because a waiter that dies must leave the queue soon.
      waitsMs: 1_500,
    });
    abort.abort();
    expect(await waits).toMatchObject({ code: "ABORTED" });
    await waiter.close();
    await lease.release();
    await holder.close();
  });
});

describe("a sleep in the queue", () => {
  test("ends with the previous waiter's reservation, even if this waiter has retried in the meantime", async () => {
    const time = createVirtualTime({ seed: 1, drain });
    const system = time.process();
    const queue = queueOn(system);
    const wait = queue.enter("k", 0);
    wait?.onWakeUp(queue.endpoints[0] as Endpoint, 100);
    wait?.onAttempt(system.now());
    await time.until(wait?.sleep(1_000, NEVER, REFUSED) ?? Promise.reject(), { limitMs: 2_000 });
    expect(time.trueMs()).toBeLessThan(150);
  });
});

test("a waiter backs off if its grants come back as errors, although each of its releases wakes it", async () => {
  const stage = createStage({ n: 1 });
  const holder = await startedClient(stage);
  const link = faulty(stage.memoryBackends[0] as Backend, { sleep: (ms) => stage.time.sleep(ms) });
  link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  const losingGrants: Backend = {
    ...link,
    open(deployment) {
      const store = link.open(deployment);
      const fast = store.fast as FastPath;
      const acquire: FastPath["acquire"] = async (...args) => {
        const answer = await fast.acquire(...args);
        if (answer?.kind !== "granted") return answer;
        throw new BackendError("BACKEND_DISCONNECTED", { backend: link.name, detail: "connection reset" });
      };
      return { ...store, fast: { ...fast, acquire } };
    },
  };
  const waiter = createLocker({
    backends: [losingGrants],
    maxValidityMs: 60_000,
    system: stage.time.process(),
  });

  void holder.locker.withLock("k", () => stage.time.sleep(100));
  await stage.time.advance(10);
  expect(await stage.error(waiter.acquire("k", { waitMs: 3_000 }))).toMatchObject({ code: "NO_QUORUM" });
  expect(link.calls.acquire).toBeLessThan(60);
});

test("a waiter in a mixed quorum still relies on wake-ups while one of the two backends that send them is down", async () => {
  const stage = createStage({ polled: [2] });
  const [holder, waiter] = [await startedClient(stage), await startedClient(stage)];
  for (const { links } of [holder, waiter]) links[0]?.kill();
  const hold = (): Promise<void> => stage.time.sleep(900);
  const wait = async (): Promise<void> => {
    void holder.locker.withLock("k", hold);
    await stage.time.advance(10);
    await stage.wait(waiter.locker.withLock("k", () => undefined));
  };

  // The first wake-up shows that they work.
  await wait();
  const before = waiter.links[2]?.calls.acquire ?? 0;
  await wait();
  expect((waiter.links[2]?.calls.acquire ?? 0) - before).toBeLessThanOrEqual(4);
});

test.each([1, 2, 3, 4, 5])(
  "waiters don't keep a holder from the server that it needs after a crash (seed %i)",
  async (seed) => {
    const stage = createStage({ seed });
    const holder = await startedClient(stage);
    holder.links[2]?.kill();
    const lease = await stage.wait(holder.locker.acquire("k", { ttlMs: 4_000, keepAlive: true }));
    const clients = [holder];
    while (clients.length <= 12) clients.push(await startedClient(stage));
    for (const { links } of clients) {
      for (const link of links) link.setDelay({ toMs: [1, 3], backMs: [1, 3] });
      links[0]?.kill();
    }
    for (const { locker } of clients.slice(1)) locker.acquire("k", { waitMs: 8_000 }).catch(() => undefined);

    await stage.time.advance(500);
    holder.links[2]?.revive();
    await stage.time.advance(10_000);
    expect(lease.signal.aborted).toBe(false);
    // The first renewal that can reach the server succeeds, or nearly so.
    expect(holder.events("atRisk").length).toBeLessThanOrEqual(1);
  },
);
