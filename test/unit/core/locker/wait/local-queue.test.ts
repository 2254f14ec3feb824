/** Waiters are served in order of arrival, within a locker and across processes, and without busy polling. */
import { describe, expect, test } from "vitest";
import { QuorumLockError, type LockHeldError } from "../../../../../src/index.js";
import { createStage, startedClient, startedStage, type Client, type Stage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

const DELAY = { toMs: [1, 1], backMs: [1, 1] } as const;
const FAR = { toMs: [4, 5], backMs: [4, 5] } as const;
const FAR_ROUND_TRIP_MS = 10;
const TURNS = 10;
/** The first waiters meet backends that are not yet known to be silent. */
const SETTLING_MS = 400;

/** Several processes in one world, each with a latency of one millisecond in each direction. */
function processes(stage: Stage, count: number, options: Parameters<Stage["client"]>[0] = {}): Client[] {
  return Array.from({ length: count }, () => {
    const client = stage.client({ ttlMs: 10_000, waitMs: 60_000, ...options });
    for (const link of client.links) link.setDelay(DELAY);
    return client;
  });
}

/** The error with which it rejects. */
async function errorOf(promise: Promise<unknown>): Promise<QuorumLockError> {
  const error: unknown = await promise.catch((reason: unknown) => reason);
  if (error instanceof QuorumLockError) return error;
  throw new Error("it did not reject with an error of ours");
}

function acquires(clients: readonly Client[]): number {
  return clients.flatMap(({ links }) => links).reduce((sum, { calls }) => sum + calls.acquire, 0);
}

/** Sets up the servers, and gives every process one wake-up, so that it knows that wake-ups arrive. */
async function warmUp(stage: Stage, clients: readonly Client[]): Promise<void> {
  for (const client of clients) {
    const [first = client] = clients.filter((other) => other !== client);
    const lease = await stage.wait(first.locker.acquire("warm-up"));
    const next = client.locker.acquire("warm-up");
    await stage.time.advance(50);
    await stage.wait(lease.release());
    await stage.wait((await stage.wait(next)).release());
  }
}

describe("waiters of one locker", () => {
  test("get the lock in the order in which they came, and only the first asks the backends", async () => {
    const stage = createStage();
    const [holder, client] = processes(stage, 2) as [Client, Client];
    await warmUp(stage, [holder, client]);
    const held = await stage.wait(holder.locker.acquire("k"));
    const before = acquires([client]);
    const order: number[] = [];
    const waits = Array.from({ length: 20 }, async (_, i) => {
      const lease = await client.locker.acquire("k");
      order.push(i);
      await lease.release();
    });
    await stage.time.advance(500);
    // One request to each of three backends. The other nineteen waiters sent none.
    expect(acquires([client]) - before).toBe(3);
    await stage.wait(held.release());
    await stage.wait(Promise.all(waits));
    expect(order).toEqual(Array.from({ length: 20 }, (_, i) => i));
  });

  test("go before a later waiter of another locker, even if they have not asked the backends yet", async () => {
    const { stage, ...holder } = await startedStage();
    const [one, other] = [await startedClient(stage), await startedClient(stage)];
    const held = await stage.wait(holder.locker.acquire("k"));
    const order: string[] = [];
    const waits = [];
    for (const [client, name] of [
      [one, "first"],
      [one, "second"],
      [one, "third"],
      [other, "fourth"],
    ] as const) {
      const wait = client.locker.withLock("k", { waitMs: 10_000 }, async () => {
        order.push(name);
        await stage.time.sleep(50);
      });
      waits.push(wait);
      await stage.time.advance(100);
    }
    await stage.wait(held.release());
    await stage.wait(Promise.all(waits));
    expect(order).toEqual(["first", "second", "third", "fourth"]);
  });

  test("that time out behind others make one attempt of their own", async () => {
    const stage = createStage();
    const [holder, client] = processes(stage, 2) as [Client, Client];
    await stage.wait(holder.locker.acquire("k"));
    const first = errorOf(client.locker.acquire("k", { waitMs: 5_000 }));
    const second = errorOf(client.locker.acquire("k", { waitMs: 300 }));
    expect(await stage.lasting(second)).toBeCloseTo(300, -1);
    const error = (await second) as LockHeldError;
    expect(error.code).toBe("LOCK_HELD");
    expect(error.attempts).toBe(1);
    expect(error.votes.map(({ vote }) => vote)).toContain("held");
    expect((await stage.wait(first)).code).toBe("LOCK_HELD");
  });

  test("distinguish an outage from a held lock, even behind others", async () => {
    const stage = createStage();
    const [client] = processes(stage, 1) as [Client];
    await stage.wait((await stage.wait(client.locker.acquire("k"))).release());
    for (const link of client.links) link.kill();
    const first = errorOf(client.locker.acquire("k", { waitMs: 5_000 }));
    const second = errorOf(client.locker.acquire("k", { waitMs: 300 }));
    expect((await stage.wait(second)).code).toBe("NO_QUORUM");
    expect((await stage.wait(first)).code).toBe("NO_QUORUM");
  });

  test("leave the queue when they are aborted or closed, and the next one moves up", async () => {
    const stage = createStage();
    const [holder, client] = processes(stage, 2) as [Client, Client];
    const held = await stage.wait(holder.locker.acquire("k"));
    const abort = new AbortController();
    const aborted = [1, 2].map(() => errorOf(client.locker.acquire("k", { signal: abort.signal })));
    const third = client.locker.acquire("k");
    await stage.time.advance(20);
    abort.abort();
    for (const error of await stage.wait(Promise.all(aborted))) expect(error.code).toBe("ABORTED");
    await stage.wait(held.release());
    expect(await stage.lasting(third)).toBeLessThan(400);
    const fourth = errorOf(client.locker.acquire("k"));
    await stage.time.advance(20);
    await stage.wait(client.locker.close());
    expect((await stage.wait(fourth)).code).toBe("CLOSED");
  });

  test("whose signal is already aborted reject at once, even behind others", async () => {
    const stage = createStage();
    const [holder, client] = processes(stage, 2) as [Client, Client];
    await stage.wait(holder.locker.acquire("k"));
    const first = errorOf(client.locker.acquire("k", { waitMs: 5_000 }));
    const aborted = errorOf(client.locker.acquire("k", { signal: AbortSignal.abort() }));
    expect(await stage.lasting(aborted)).toBe(0);
    expect((await aborted).code).toBe("ABORTED");
    expect((await stage.wait(first)).code).toBe("LOCK_HELD");
  });
});

describe("waiters of several processes", () => {
  test("join the queue with their first attempt once their locker has met a held lock", async () => {
    const stage = createStage();
    const clients = processes(stage, 2) as [Client, Client];
    await warmUp(stage, clients);
    const [holder, client] = clients;
    const held = await stage.wait(holder.locker.acquire("k"));
    const before = acquires([client]);
    const waits = client.locker.acquire("k");
    await stage.time.advance(500);
    expect(acquires([client]) - before).toBe(3);
    await stage.wait(held.release());
    await stage.wait(waits);
    expect(acquires([client]) - before).toBe(6);
  });

  test("withdraw their ticket from a backend that replies held after the win, and from no other", async () => {
    const stage = createStage();
    const clients = processes(stage, 2) as [Client, Client];
    await warmUp(stage, clients);
    const [holder, client] = clients;
    const leaves = (): number[] => client.links.map(({ calls }) => calls.leave);
    let before = leaves();
    const slow = { toMs: [20, 20], backMs: [20, 20] } as const;
    client.links[2]?.setDelay(slow);
    const free = await stage.wait(client.locker.acquire("free"));
    await stage.time.advance(100);
    expect(leaves(), "all granted, one of them late").toEqual(before);
    await stage.wait(free.release());
    // The last key that it asked for was free, so it would ask for the next one without a ticket.
    client.links[2]?.setDelay(DELAY);
    await warmUp(stage, clients);
    client.links[2]?.setDelay(slow);
    before = leaves();
    const held = await stage.wait(holder.locker.acquire("k"));
    holder.links[2]?.setDelay({ ...slow, toMs: [200, 200] });
    await stage.wait(held.release());
    await stage.wait(client.locker.acquire("k"));
    expect(leaves(), "not yet").toEqual(before);
    await stage.time.advance(100);
    expect(leaves()).toEqual(before.map((count, i) => (i === 2 ? count + 1 : count)));
  });

  test("get the lock without a wake-up too: when it expires, and when wake-ups are lost", async () => {
    const stage = createStage();
    const clients = processes(stage, 2, { ttlMs: 1_000 }) as [Client, Client];
    await warmUp(stage, clients);
    const [holder, client] = clients;
    await stage.wait(holder.locker.acquire("k"));
    holder.process.crash();
    expect(await stage.lasting(client.locker.acquire("k"))).toBeLessThan(1_100);
    const held = await stage.wait(client.locker.acquire("other"));
    const waits = client.locker.acquire("other");
    await stage.time.advance(20);
    for (const link of client.links) link.loseReplies(1);
    void held.release();
    await stage.time.advance(50);
    for (const link of client.links) link.loseReplies(0);
    expect(await stage.lasting(waits)).toBeLessThan(1_500);
  });

  test("that give up leave no ticket behind, so that the next release frees the key for anyone", async () => {
    const stage = createStage();
    const clients = processes(stage, 3) as [Client, Client, Client];
    await warmUp(stage, clients);
    const [holder, impatient, other] = clients;
    const held = await stage.wait(holder.locker.acquire("k"));
    expect((await stage.error(impatient.locker.acquire("k", { waitMs: 100 }))).code).toBe("LOCK_HELD");
    await stage.time.advance(20);
    await stage.wait(held.release());
    const maybe = await stage.wait(tryWithDetails(other.locker, "k"));
    expect(maybe.acquired).toBe(true);
  });

  test.each([
    ["there are only as many", 2, 0],
    ["one of three is down", 3, 1],
    ["one of three hangs", 3, 2],
  ] as const)(
    "each get a turn within a few round trips if all live backends must agree, and each waiter is closer to some: %s",
    async (_what, n, gone) => {
      const stage = createStage({ n });
      const clients = processes(stage, 8);
      await warmUp(stage, clients);
      for (const [i, { links }] of clients.entries()) {
        links[i % 2]?.setDelay(FAR);
        if (gone === 1) links[2]?.kill();
        if (gone === 2) links[2]?.hang();
      }
      const before = acquires(clients);
      const rounds = clients.map(async ({ locker }) => {
        for (let i = 0; i < TURNS; i++) await (await locker.acquire("k")).release();
      });
      const turns = clients.length * TURNS;
      expect(await stage.lasting(Promise.all(rounds))).toBeLessThan(
        turns * 3 * FAR_ROUND_TRIP_MS + SETTLING_MS,
      );
      expect((acquires(clients) - before) / turns).toBeLessThan(4 * n);
    },
  );

  test("poll only occasionally while another client holds the lock on the other backends", async () => {
    const stage = createStage();
    const clients = processes(stage, 3) as [Client, Client, Client];
    await warmUp(stage, clients);
    const [holder, first, second] = clients;
    const lease = await stage.wait(holder.locker.acquire("k"));
    // The holder's lock is gone on one of three backends. A waiter gets that vote, releases it, and is woken
    // again.
    await stage.session(0).forceRelease("k");
    const before = acquires(clients);
    const waits = [first, second].map((client) => client.locker.withLock("k", () => "ran"));
    await stage.time.advance(5_000);
    expect((acquires(clients) - before) / 3).toBeLessThan(40);
    void lease.release();
    expect(await stage.wait(Promise.all(waits))).toEqual(["ran", "ran"]);
  });
});
