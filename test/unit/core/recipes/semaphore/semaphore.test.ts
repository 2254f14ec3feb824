import { AsyncLocalStorage } from "node:async_hooks";
import { getEventListeners } from "node:events";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import {
  DeploymentMismatchError,
  type AcquireOptions,
  type LockHeldError,
  type PermitLease,
  type Semaphore,
} from "../../../../../src/index.js";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { HeldLeases } from "../../../../../src/core/locker/lease/held-leases.js";
import { Group } from "../../../../../src/core/recipes/semaphore/group.js";
import { createStage, startedClient, wipe, type Client, type Stage } from "../../locker/stage.js";
import { tryPermitWithDetails, type Refusal } from "../../../../support/try-with-details.js";
import { heldBehind } from "../../../../support/held-lease.js";

interface Endpoint extends Client {
  readonly semaphore: Semaphore;
}

/** Two clients with a semaphore each. A message takes a millisecond. */
async function two(stage: Stage, permits: number): Promise<readonly [Endpoint, Endpoint]> {
  return [await member(stage, permits), await member(stage, permits)];
}

async function member(stage: Stage, permits: number): Promise<Endpoint> {
  const client = await startedClient(stage);
  for (const link of client.links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  return { ...client, semaphore: client.locker.semaphore("jobs", { permits }) };
}

function all(stage: Stage, { semaphore }: Endpoint, permits: number): Promise<readonly PermitLease[]> {
  const acquired = Array.from({ length: permits }, () =>
    semaphore.acquire({ ttlMs: 60_000, keepAlive: false }),
  );
  return stage.wait(Promise.all(acquired));
}

function requests({ links }: Client): number {
  return links.reduce((sum, { calls }) => sum + Object.values(calls).reduce((a, b) => a + b, 0), 0);
}

describe("a semaphore", () => {
  test("gives each holder a permit of its own, and refuses one more", async () => {
    const stage = createStage();
    const [a, b] = await two(stage, 3);
    const leases = [...(await all(stage, a, 2)), ...(await all(stage, b, 1))];
    expect(leases.map(({ permit }) => permit).sort()).toEqual([1, 2, 3]);
    expect(leases.map(({ key }) => key).sort()).toEqual(["jobs#permit-1", "jobs#permit-2", "jobs#permit-3"]);
    const refusal = (await stage.wait(tryPermitWithDetails(a.semaphore))) as Refusal;
    expect(refusal).toMatchObject({ acquired: false, reason: "held", key: "jobs" });
    expect(refusal.error.message).toMatch(/^lock "jobs" has no free permit$/);
  });

  /** Frees one permit half a second after another host has begun to wait. Returns how long it stays free. */
  async function handoverMs(permits: number): Promise<number> {
    const stage = createStage();
    const [a, b] = await two(stage, permits);
    const leases = await all(stage, a, permits);
    const waiting = b.semaphore.acquire({ waitMs: 50_000 });
    await stage.time.advance(500);
    const last = leases[Math.floor(permits / 2)];
    void last?.release();
    const tookMs = await stage.lasting(waiting);
    expect((await waiting).permit).toBe(last?.permit);
    return tookMs;
  }

  test.each([1, 2, 4])("hands a free permit to a waiter at once, with %i permits", async (permits) => {
    expect(await handoverMs(permits)).toBeLessThan(20);
  });

  test.each([8, 9, 20])("finds a freed permit with its next poll, with %i permits", async (permits) => {
    // Polls are a quarter of the wait apart, give or take half of that.
    expect(await handoverMs(permits)).toBeLessThan(1.5 * (500 / 4) + 20);
  });

  test("finds a free permit for the price of one lock, and takes the one that it had before", async () => {
    const stage = createStage();
    const [a] = await two(stage, 8);
    const before = requests(a);
    const first = await stage.wait(a.semaphore.acquire());
    // A grant that arrived after the release would be released again.
    await stage.time.advance(10);
    await stage.wait(first.release());
    expect(requests(a) - before).toBe(6);
    const second = await stage.wait(a.semaphore.acquire());
    expect(second.permit).toBe(first.permit);
  });

  test("leaves no lock behind when several permits become free at once", async () => {
    const stage = createStage();
    const [a, b] = await two(stage, 4);
    const leases = await all(stage, a, 4);
    // All answers arrive in one turn, so several permits are won before the others are given up.
    for (const link of [...a.links, ...b.links]) link.setDelay({ toMs: [0, 0], backMs: [0, 0] });
    const waiting = b.semaphore.acquire({ waitMs: 50_000, ttlMs: 60_000, keepAlive: false });
    await stage.time.advance(100);
    for (const lease of leases) void lease.release();
    const { permit } = await stage.wait(waiting);
    await stage.time.advance(100);
    for (const other of [1, 2, 3, 4]) {
      const owners = await stage.owners(`jobs#permit-${other}`);
      expect(owners.filter((owner) => owner !== undefined)).toHaveLength(other === permit ? 3 : 0);
    }
  });

  test("runs a job with a permit, and releases it when the job fails", async () => {
    const stage = createStage();
    const [a, b] = await two(stage, 1);
    const failing = a.semaphore.withPermit(({ permit }) => {
      throw new RangeError(`permit ${permit}`);
    });
    expect(await stage.error(failing)).toMatchObject({ message: "permit 1" });
    expect(await stage.wait(b.semaphore.withPermit({ waitMs: 100 }, ({ permit }) => permit))).toBe(1);
  });

  describe.each([0, 50, 1_500])("with servers 80 ms away and waitMs %i", (waitMs) => {
    async function distantLocker(stage: Stage): Promise<Client["locker"]> {
      const { links, locker } = await startedClient(stage);
      for (const link of links) link.setDelay({ toMs: [35, 45], backMs: [35, 45] });
      return locker;
    }

    /** Each caller makes its own semaphore object, as a request handler does. */
    async function admitted(stage: Stage, callers: readonly Client["locker"][]): Promise<number> {
      const calls = callers.map((locker) =>
        locker.semaphore("calls", { permits: 50 }).acquire({ waitMs, ttlMs: 60_000, keepAlive: false }),
      );
      const results = await stage.wait(Promise.allSettled(calls));
      return results.filter(({ status }) => status === "fulfilled").length;
    }

    test.each([50, 60])("gives 50 permits to a burst of %i callers", async (callers) => {
      const stage = createStage();
      expect(await admitted(stage, Array(callers).fill(await distantLocker(stage)))).toBe(50);
    });

    test("finds the last permits in one round trip if this locker holds the others", async () => {
      const stage = createStage();
      const locker = await distantLocker(stage);
      await admitted(stage, Array(47).fill(locker));
      const startedMs = stage.time.trueMs();
      expect(await admitted(stage, Array(3).fill(locker))).toBe(3);
      expect(stage.time.trueMs() - startedMs).toBeLessThan(100);
    });

    test("admits the bursts of two lockers", async () => {
      const stage = createStage();
      const lockers = [await distantLocker(stage), await distantLocker(stage)];
      expect(
        await admitted(
          stage,
          lockers.flatMap((locker) => Array(25).fill(locker)),
        ),
      ).toBe(50);
    });

    test("admits 50 readers at once", async () => {
      const stage = createStage();
      const lock = (await distantLocker(stage)).readWriteLock("catalog");
      const reads = Array.from({ length: 50 }, () => lock.withRead({ waitMs }, () => stage.time.sleep(100)));
      await expect(stage.wait(Promise.all(reads))).resolves.toHaveLength(50);
    });

    test("grants a free lock, several free locks and a free write lock", async () => {
      const stage = createStage();
      const locker = await distantLocker(stage);
      expect(await stage.wait(locker.withLock("a", { waitMs }, () => "ran"))).toBe("ran");
      expect(await stage.wait(locker.withLock(["b", "c", "d"], { waitMs }, () => "ran"))).toBe("ran");
      expect(await stage.wait(locker.readWriteLock("e").withWrite({ waitMs }, () => "ran"))).toBe("ran");
    });
  });

  test.each([2, 9])("ends a wait in time, with %i permits", async (permits) => {
    const stage = createStage();
    const [a, b] = await two(stage, permits);
    await all(stage, a, permits);
    const waiting = b.semaphore.acquire({ waitMs: 700 });
    expect(await stage.lasting(waiting)).toBeLessThanOrEqual(710);
    const error = (await stage.error(waiting)) as LockHeldError;
    expect(error).toMatchObject({ code: "LOCK_HELD", key: "jobs" });
    expect(error.waitedMs).toBeGreaterThan(690);
  });

  test.each([2, 9])("says that too few backends answer, in time, with %i permits", async (permits) => {
    const stage = createStage();
    const [a] = await two(stage, permits);
    for (const link of a.links.slice(1)) link.hang();
    const waiting = a.semaphore.acquire({ waitMs: 700 });
    expect(await stage.lasting(waiting)).toBeLessThanOrEqual(815);
    expect(await stage.error(waiting)).toMatchObject({ code: "NO_QUORUM" });
  });

  test.each([2, 9])("ends a wait with the caller's signal and on close, with %i permits", async (permits) => {
    const stage = createStage();
    const [a, b] = await two(stage, permits);
    await all(stage, a, permits);
    const { signal, abort } = controller();
    const waiting = [b.semaphore.acquire({ signal }), b.semaphore.acquire()];
    await stage.time.advance(200);
    abort("enough");
    expect(await stage.lasting(waiting[0] as Promise<unknown>)).toBe(0);
    expect(await stage.error(waiting[0] as Promise<unknown>)).toMatchObject({
      code: "ABORTED",
      key: "jobs",
      cause: "enough",
    });
    expect(getEventListeners(signal, "abort")).toEqual([]);
    void b.locker.close();
    expect(await stage.error(waiting[1] as Promise<unknown>)).toMatchObject({ code: "CLOSED" });
  });

  test("ends a wait at the first error that is no refusal, although other permits may become free", async () => {
    const stage = createStage();
    const [holder, { locker, semaphore }] = await two(stage, 2);
    await all(stage, holder, 2);
    const mismatch = new DeploymentMismatchError("b1", { cause: new Error("another deployment") });
    const { engine } = internalsOf(locker);
    const win = engine.win.bind(engine);
    const failedAtMs: number[] = [];
    vi.spyOn(engine, "win").mockImplementation((call) => {
      if (call.key !== "jobs#permit-1" || call.wait.limitMs === 0) return win(call);
      failedAtMs.push(stage.time.trueMs());
      return Promise.reject(mismatch);
    });
    expect(await stage.error(semaphore.acquire())).toBe(mismatch);
    expect(failedAtMs).toEqual([stage.time.trueMs()]);
  });

  test("leaves nothing on a signal that outlives it", async () => {
    const stage = createStage();
    const [a] = await two(stage, 2);
    const { signal } = controller();
    for (let i = 0; i < 3; i++) await stage.wait(a.semaphore.withPermit({ signal }, () => undefined));
    expect(getEventListeners(signal, "abort")).toEqual([]);
  });

  test("admits as many holders as the client with the most permits allows", async () => {
    const stage = createStage();
    const [few, many] = [await member(stage, 2), await member(stage, 3)];
    await all(stage, few, 2);
    expect(await stage.wait(many.semaphore.tryAcquire())).toMatchObject({ permit: 3 });
    expect(await stage.wait(many.semaphore.tryAcquire())).toBeUndefined();
  });

  test("doesn't exclude a plain lock or a read/write lock of the same name", async () => {
    const stage = createStage();
    const [first, second, third] = [stage.client(), stage.client(), stage.client()];
    await stage.wait(first.locker.semaphore("jobs", { permits: 1 }).acquire());
    expect(await stage.wait(second.locker.withLock("jobs", () => "ran"))).toBe("ran");
    expect(await stage.wait(third.locker.readWriteLock("jobs").withWrite(() => "written"))).toBe("written");
  });

  test("rejects invalid options by name", async () => {
    const { locker } = createStage().client();
    expect(() => locker.semaphore("jobs", { permits: 0 })).toThrow(
      "option permits must be a whole number from 1 to 100; got 0",
    );
    expect(() => locker.semaphore("jobs", { permit: 3 } as never)).toThrow(
      'unknown option "permit"; expected one of',
    );
    expect(() => locker.semaphore("", { permits: 1 })).toThrow("a key must be a non-empty string");
    expect(() => locker.semaphore("k".repeat(501), { permits: 1 })).toThrow(
      "at most 500 bytes in UTF-8 here",
    );
    const semaphore = locker.semaphore("k".repeat(500), { permits: 100 });
    await expect(semaphore.withPermit("job" as never)).rejects.toThrow("option callback must be a function");
    await expect(semaphore.tryAcquire({ waitMs: 1 } as never)).rejects.toThrow("tryAcquire does not wait");
  });
});

function controller(): { readonly signal: AbortSignal; readonly abort: (reason: unknown) => void } {
  const made = new AbortController();
  return { signal: made.signal, abort: (reason) => made.abort(reason) };
}

test("a caller doesn't search for a free permit while another one in its process is waiting", async () => {
  const stage = createStage();
  const [holder, { semaphore, links }] = await two(stage, 2);
  const held = await all(stage, holder, 2);
  const first = semaphore.acquire();
  await stage.time.advance(700);

  const before = links[0]?.calls.acquire;
  const second = semaphore.acquire();
  await stage.time.advance(5);
  expect(links[0]?.calls.acquire).toBe(before);

  for (const lease of held) void lease.release();
  expect((await stage.wait(Promise.all([first, second]))).map(({ permit }) => permit).sort()).toEqual([1, 2]);
});

test("without a wait queue, a host that has seen another's permit leaves it alone more often", async () => {
  const stage = createStage({ n: 1, polled: [0] });
  const [one, other] = await two(stage, 2);
  await all(stage, other, 2);
  const { context } = internalsOf(one.locker);
  const told = vi.spyOn(context.fairnessPause, "onHeldElsewhere");
  await stage.wait(one.semaphore.tryAcquire());
  expect(new Set(told.mock.calls.flat()).size).toBe(2);
});

test("a waiter gets the only permit that changes hands, although others keep asking for it", async () => {
  const stage = createStage();
  const [stuck, busy] = await two(stage, 20);
  const waiter = await member(stage, 20);
  await all(stage, stuck, 19);
  const work = (): Promise<void> => busy.semaphore.withPermit(() => stage.time.sleep(50)).then(work);
  for (let i = 0; i < 3; i++) void work();

  for (let i = 0; i < 5; i++)
    expect(await stage.lasting(waiter.semaphore.withPermit(() => undefined))).toBeLessThan(600);
});

test("refuses nobody while permits are free, although a waiter has died", async () => {
  const stage = createStage({ n: 1 });
  const [holder, dead] = await two(stage, 50);
  const { semaphore } = await member(stage, 50);
  const held = await all(stage, holder, 50);
  void dead.semaphore.acquire({ ttlMs: 30_000, keepAlive: false });
  await stage.time.advance(200);
  dead.process.crash();
  for (const lease of held.slice(0, 3)) void lease.release();

  const calls = Array.from({ length: 20 }, async (_, i) => {
    await stage.time.sleep(170 * i);
    await semaphore.withPermit({ waitMs: 1_000 }, () => stage.time.sleep(20));
  });
  await stage.wait(Promise.all(calls));
});

test.each([10, 30])(
  "gives eight permits to eight hosts whose wait of %i ms ends during their search",
  async (waitMs) => {
    const stage = createStage({ n: 1 });
    const hosts: Client[] = [];
    while (hosts.length < 8) hosts.push(await startedClient(stage));
    for (const { links } of hosts) links[0]?.setDelay({ toMs: [8, 12], backMs: [8, 12] });
    for (const name of ["a", "b", "c", "d", "e"])
      await stage.wait(
        Promise.all(hosts.map(({ locker }) => locker.semaphore(name, { permits: 8 }).acquire({ waitMs }))),
      );
  },
);

test.each([0, 100])("refuses soon after a wait of %i ms, although its server is far away", async (waitMs) => {
  const stage = createStage({ n: 1 });
  const [holder, { locker, links }] = [
    await startedClient(stage),
    await startedClient(stage, { ttlMs: 10_000 }),
  ];
  for (let i = 0; i < 20; i++)
    await stage.wait(holder.locker.semaphore("s", { permits: 20 }).acquire({ keepAlive: true }));
  links[0]?.setDelay({ toMs: [350, 350], backMs: [350, 350] });
  // Otherwise the locker would take the sudden delay for a server that hangs.
  await stage.wait(locker.withLock("warm-up", () => undefined));

  const before = stage.time.trueMs();
  const call = locker.semaphore("s", { permits: 20 }).acquire({ waitMs });
  await expect(stage.wait(call)).rejects.toMatchObject({ code: "LOCK_HELD" });
  expect(stage.time.trueMs() - before).toBeLessThan(1_500);
});

describe.each([10, 100])("with %i permits, which other hosts hold", (permits) => {
  const ROUND_TRIP_MS = 2;

  async function crowded(free: number) {
    const stage = createStage();
    const [holder, here] = await two(stage, permits);
    await all(stage, holder, permits - free);
    await stage.time.advance(100);
    return { stage, ...here };
  }

  test("the last permit takes three round trips", async () => {
    const { stage, locker } = await crowded(1);
    for (let i = 0; i < 5; i++) {
      const acquiring = locker.semaphore("jobs", { permits }).acquire();
      expect(await stage.lasting(acquiring)).toBeLessThanOrEqual(3 * ROUND_TRIP_MS);
      await stage.wait((await acquiring).release());
    }
  });

  test("a refusal takes one attempt and one read, and says when a permit expires", async () => {
    const { stage, semaphore, links } = await crowded(0);
    const attempts = links[0]?.calls.acquire ?? 0;
    const refused = tryPermitWithDetails(semaphore);
    expect(await stage.lasting(refused)).toBe(2 * ROUND_TRIP_MS);
    expect(links[0]?.calls.acquire).toBe(attempts + 1);
    const { retryAfterMs, votes } = (await refused) as Refusal;
    expect(retryAfterMs).toBeCloseTo(59_900, -2);
    expect(votes.filter(({ vote }) => vote === "held").length).toBeGreaterThanOrEqual(2);
  });

  test.each([0, 1, 20])(
    "a burst that waits %i ms is refused for a few requests per permit",
    async (waitMs) => {
      const { stage, semaphore, ...client } = await crowded(0);
      const before = requests(client);
      const codes = Array.from({ length: 1_000 }, () =>
        semaphore.acquire({ waitMs }).catch(({ code }: LockHeldError) => code),
      );
      expect(await stage.lasting(Promise.all(codes))).toBeLessThan(waitMs + 20);
      expect(new Set(await Promise.all(codes))).toEqual(new Set(["LOCK_HELD"]));
      expect((requests(client) - before) / client.links.length).toBeLessThan(12 * permits);
    },
  );

  test.each([50, 95, 2_000])(
    "a burst is refused although it has blocked its process for %i ms",
    async (ms) => {
      const { stage, semaphore, process } = await crowded(0);
      const codes = Array.from({ length: 200 }, () =>
        semaphore.acquire({ waitMs: 1 }).catch(({ code }: LockHeldError) => code),
      );
      process.stall(ms);
      expect(new Set(await stage.wait(Promise.all(codes)))).toEqual(new Set(["LOCK_HELD"]));
    },
  );

  test("a lock that a failed attempt has left on one server hides no permit", async () => {
    const { stage, semaphore } = await crowded(1);
    const { key } = await stage.wait(semaphore.withPermit((lease) => ({ key: lease.key })));
    await stage.time.advance(10);
    await stage.session(0).acquire({ key, owner: "orphan", ttlMs: 60_000, proposal: 1n, ticket: undefined });
    const other = await member(stage, permits);
    other.links[2]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    expect(await stage.wait(other.semaphore.tryAcquire())).toMatchObject({ key });
  });
});

test("a try doesn't rely on a read that was sent before it came", async () => {
  const stage = createStage();
  const [holder, { semaphore, links }] = await two(stage, 1);
  const [held] = await all(stage, holder, 1);
  for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [19, 19] });
  const early = [semaphore.tryAcquire(), semaphore.tryAcquire()];
  await stage.time.advance(5);
  await stage.wait((held as PermitLease).release());
  const late = semaphore.tryAcquire();
  expect((await stage.wait(Promise.all([...early, late]))).filter(Boolean)).toHaveLength(1);
  expect(await stage.wait(holder.semaphore.tryAcquire())).toBeUndefined();
});

test("no caller of a burst takes a quarantine for a full semaphore", async () => {
  const stage = createStage();
  const [{ semaphore }] = await two(stage, 2);
  wipe(stage, [0, 1]);
  const codes = Array.from({ length: 10 }, () =>
    semaphore.tryAcquire().catch(({ code }: LockHeldError) => code),
  );
  expect(new Set(await stage.wait(Promise.all(codes)))).toEqual(new Set(["QUARANTINED"]));
});

test("a read that wrongly shows every permit as free admits nobody", async () => {
  const stage = createStage();
  const [holder, { locker, semaphore }] = await two(stage, 3);
  await all(stage, holder, 3);
  const read = vi.spyOn(Group.prototype, "read").mockResolvedValue(new Map());
  onTestFinished(() => read.mockRestore());
  expect(await stage.wait(semaphore.tryAcquire())).toBeUndefined();
  expect(read).toHaveBeenCalled();
  expect(locker.status().leases).toBe(0);
});

describe("tryWithPermit", () => {
  test("runs its callback with a free permit, and skips it without one", async () => {
    const stage = createStage();
    const [a, b] = await two(stage, 1);
    const nested = a.semaphore.tryWithPermit({ label: "outer" }, async ({ permit }) => [
      permit,
      await b.semaphore.tryWithPermit(() => expect.fail("it must not run")),
    ]);
    expect(await stage.wait(nested)).toEqual({ result: [1, undefined] });
    expect(await stage.wait(b.semaphore.tryWithPermit(() => undefined))).toEqual({ result: undefined });
  });

  test("rejects with its callback's LOCK_HELD, in an outage, and with a wait", async () => {
    const stage = createStage();
    const [{ semaphore, links }] = await two(stage, 1);
    const inner = semaphore.tryWithPermit(() => semaphore.acquire({ waitMs: 0 }));
    expect(await stage.error(inner)).toMatchObject({ code: "LOCK_HELD" });
    await expect(semaphore.tryWithPermit({ waitMs: 1 } as never, () => 1)).rejects.toThrow(
      "tryWithPermit does not wait, so use withPermit",
    );
    for (const link of links) link.kill();
    expect(await stage.error(semaphore.tryWithPermit(() => 1))).toMatchObject({ code: "NO_QUORUM" });
  });
});

test.each([
  [6, 20, 8.5],
  [12, 100, 7.5],
])("%i callers that hold one of five permits for %i ms need few requests", async (callers, holdMs, limit) => {
  const stage = createStage({ n: 1 });
  const hosts = [...(await two(stage, 5)), await member(stage, 5)];
  // These backends read one key at a time. A store with batches reads all five permits in one request.
  const keysRead = ({ links }: Client): number => links[0]?.calls.read ?? 0;
  const sent = (): number =>
    hosts.reduce((sum, host) => sum + requests(host) - keysRead(host) + keysRead(host) / 5, 0);
  const [before, calls] = [sent(), 300];
  let left = calls;
  const loops = Array.from({ length: callers }, async (_, i) => {
    while (left-- > 0)
      await hosts[i % 3]?.semaphore.withPermit(() => stage.time.sleep(holdMs * (0.5 + stage.time.random())));
  });
  await stage.wait(Promise.all(loops));
  expect((sent() - before) / calls).toBeLessThan(limit);
});

describe("the waiters of one locker", () => {
  test("are served in order, for a few requests each", async () => {
    const stage = createStage({ n: 1 });
    const [holder, waiter] = await two(stage, 20);
    const held = await all(stage, holder, 20);
    const served: number[] = [];
    const calls: Promise<void>[] = [];
    for (let i = 0; i < 100; i++) {
      calls.push(
        waiter.semaphore.withPermit({ waitMs: 20_000 }, () => (served.push(i), stage.time.sleep(100))),
      );
      await stage.time.advance(i === 0 ? 100 : 1);
    }

    const before = requests(waiter);
    for (const lease of held) void lease.release();
    await stage.wait(Promise.all(calls));
    expect(served).toEqual([...calls.keys()]);
    expect(requests(waiter) - before).toBeLessThan(5 * calls.length);
  });

  test.for([1, 2, 3])(
    "find a permit that comes free, although callers keep giving up (seed %i)",
    async (seed) => {
      const stage = createStage({ n: 1, seed });
      const [holder, { semaphore }] = await two(stage, 100);
      const held = await all(stage, holder, 100);
      const calls: Promise<unknown>[] = [];
      for (let i = 0; i < 70; i++) {
        if (i === 10) void held[0]?.release();
        const { signal, abort } = controller();
        void stage.time.sleep(200).then(abort);
        const call = semaphore.withPermit({ waitMs: 10_000, signal }, () => stage.time.sleep(10));
        calls.push(call.catch(() => "aborted"));
        await stage.time.advance(40);
      }
      expect(await stage.wait(Promise.all(calls.slice(20)))).not.toContain("aborted");
    },
  );

  test.for([1, 2, 3])(
    "find a second free permit, although one keeps their line moving (seed %i)",
    { tags: ["nightly"] },
    async (seed) => {
      const stage = createStage({ n: 1, seed });
      const [holder, { semaphore }] = await two(stage, 60);
      const held = await all(stage, holder, 60);
      const used = new Set<number>();
      const endMs = stage.time.trueMs() + 3_000;
      const loops = [1, 2, 3].map(async () => {
        while (stage.time.trueMs() < endMs)
          await semaphore.withPermit(
            { waitMs: 20_000 },
            ({ permit }) => (stage.time.trueMs() < endMs && used.add(permit), stage.time.sleep(30)),
          );
      });
      for (const lease of held.slice(0, 2))
        await stage.wait(stage.time.sleep(300).then(() => lease.release()));
      await stage.wait(Promise.all(loops));
      expect(used.size).toBe(2);
    },
  );

  test("send no more requests if there are more of them", async () => {
    async function requestsOf(callers: number): Promise<number> {
      const stage = createStage({ n: 1 });
      const [holder, waiter] = await two(stage, 20);
      await all(stage, holder, 20);
      const waitInVain = (): Promise<unknown> =>
        waiter.semaphore.acquire({ waitMs: 500 }).catch(() => "refused");
      void waiter.semaphore.acquire({ waitMs: 10_000 }).catch(() => "refused");
      await stage.time.advance(100);

      const before = requests(waiter);
      const calls = Array.from({ length: callers }, (_, i) =>
        stage.time.sleep((200 * i) / callers).then(waitInVain),
      );
      await stage.wait(Promise.all(calls));
      return requests(waiter) - before;
    }
    expect(await requestsOf(200)).toBeLessThan(1.5 * (await requestsOf(10)));
  });

  test("aren't passed again and again by callers with labels of their own", async () => {
    const stage = createStage({ n: 1 });
    const [{ semaphore }] = await two(stage, 1);
    const served: string[] = [];
    const calls: Promise<void>[] = [];
    for (let i = 0; i < 20; i++) {
      const label = i < 5 ? "shared" : `own ${i}`;
      calls.push(semaphore.withPermit({ label }, () => (served.push(label), stage.time.sleep(50))));
      await stage.time.advance(1);
    }
    await stage.wait(Promise.all(calls));
    expect(served.lastIndexOf("shared")).toBeLessThan(10);
  });

  test.each([
    ["have labels of their own", {}],
    ["can only poll", { polled: [0] }],
  ])("don't all send requests if hundreds of them %s, and are all served", async (_, servers) => {
    const stage = createStage({ n: 1, ...servers });
    const [holder, { locker, semaphore }] = await two(stage, 4);
    const held = await all(stage, holder, 4);
    const win = vi.spyOn(internalsOf(locker).engine, "win");
    const calls = Array.from({ length: 400 }, (_, i) =>
      semaphore
        .withPermit({ label: `${i}`, waitMs: i % 2 === 0 ? 60_000 : 200 }, () => "ran")
        .catch(({ code }: LockHeldError) => code),
    );
    await stage.time.advance(100);
    expect(win.mock.calls.length).toBeLessThan(600);

    await stage.time.advance(200);
    for (const lease of held) void lease.release();
    expect(await stage.wait(Promise.all(calls))).toEqual(
      calls.map((_, i) => (i % 2 === 0 ? "ran" : "LOCK_HELD")),
    );
  });

  test("don't keep a brief wait from a free permit", async () => {
    const stage = createStage({ n: 1 });
    const [holder, { semaphore, links }] = await two(stage, 4);
    const held = await all(stage, holder, 4);
    links[0]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    await stage.error(semaphore.acquire({ waitMs: 100 }));
    const patient = semaphore.acquire();
    await stage.time.advance(500);

    await stage.wait(Promise.all(held.map((lease) => lease.release())));
    // The wait must outlast the handover, during which the permits are reserved for the line's tickets.
    const brief = [1, 2, 3].map(() => semaphore.acquire({ waitMs: 50 }));
    expect(await stage.wait(Promise.all([patient, ...brief]))).toHaveLength(4);
  });

  test("each get their own TTL, label and async context, and one's abort doesn't affect the others", async () => {
    const stage = createStage();
    const [holder, { semaphore }] = await two(stage, 3);
    const held = await all(stage, holder, 3);
    const { signal, abort } = controller();
    const storage = new AsyncLocalStorage<number>();
    const aborted = semaphore.acquire({ signal }).catch((error: unknown) => error);
    const calls = [{}, {}, { ttlMs: 500, keepAlive: false, label: "brief" }].map((options, i) =>
      storage.run(i, () => semaphore.acquire(options)),
    );
    await stage.time.advance(100);
    abort("enough");
    expect(await stage.wait(aborted)).toMatchObject({ code: "ABORTED" });
    for (const lease of held) void lease.release();

    const leases = (await stage.wait(Promise.all(calls))).map(heldBehind);
    expect(leases.map((lease) => lease.toJSON().label === "brief")).toEqual([false, false, true]);
    expect(leases.map(({ remainingMs }) => remainingMs <= 500)).toEqual([false, false, true]);
    const contexts = leases.map(({ asyncContext }) => asyncContext.runInAsyncScope(() => storage.getStore()));
    expect(contexts).toEqual([0, 1, 2]);
    storage.disable();
  });

  test.each<[string, AcquireOptions]>([
    ["keepAlive", { keepAlive: false }],
    ["ttlMs", { ttlMs: 9_000 }],
    ["label", { label: "other" }],
  ])("don't get a grant that was made for another %s", async (_, differing) => {
    const stage = createStage();
    const [holder, { semaphore }] = await two(stage, 1);
    const [held] = await all(stage, holder, 1);
    const { signal, abort } = controller();
    const usual = { keepAlive: true, ttlMs: 5_000, label: "usual" };
    const leaving = semaphore.acquire({ ...usual, ...differing, signal }).catch(() => undefined);
    // By then, the line has a ticket on the terms of its first caller.
    await stage.time.advance(200);
    const staying = semaphore.acquire(usual);
    await stage.time.advance(100);
    const grants = vi.spyOn(HeldLeases.prototype, "startLease");
    onTestFinished(() => grants.mockRestore());
    abort("enough");
    await stage.wait(leaving);
    void held?.release();

    await stage.wait(staying);
    expect(grants.mock.calls.map(([, options]) => options.signal === signal)).toEqual([true, false]);
  });
});

test.for([1, 2, 3, 4])(
  "a try doesn't take this locker's failed attempt for a holder (seed %i)",
  async (seed) => {
    const stage = createStage({ seed });
    const [own, rival] = await two(stage, 2);
    const ttlMs = 60_000;
    const held = await stage.wait(rival.semaphore.acquire({ ttlMs }));
    const wasFree = 3 - held.permit;

    // The backends grant the free permit, but neither their replies nor its releases get through.
    const attempt = own.locker.acquire(`jobs#permit-${wasFree}`, { ttlMs, waitMs: 0 });
    await stage.time.advance(1.5);
    for (const link of own.links) link.kill();
    await stage.error(attempt);
    await stage.time.advance(1_000);
    expect(await stage.owners(`jobs#permit-${wasFree}`)).not.toContain(undefined);

    for (const link of own.links) link.revive();
    const outcome = await stage.wait(
      own.semaphore.tryAcquire({ ttlMs }).catch(({ code }: LockHeldError) => code),
    );
    expect(outcome).toMatchObject({ permit: wasFree });
  },
);

test(
  "a host with many callers gets its share of a saturated semaphore, beside hosts with few",
  { tags: ["nightly"] },
  async () => {
    const stage = createStage();
    const refusals: unknown[] = [];
    const loops: Promise<void>[] = [];
    for (const callers of [40, 8, 8, 8, 8, 8]) {
      const { locker, links } = await startedClient(stage, { ttlMs: 10_000, waitMs: 5_000 });
      for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
      const semaphore = locker.semaphore("pool", { permits: 20 });
      const work = (): Promise<void> => stage.time.sleep(350 + 700 * stage.time.random());
      const loop = async (): Promise<void> => {
        while (stage.time.trueMs() < 15_000)
          await semaphore.withPermit(work).catch((error) => refusals.push(error));
      };
      loops.push(...Array.from({ length: callers }, loop));
    }
    await stage.wait(Promise.all(loops));
    expect(refusals).toHaveLength(0);
  },
);
