/**
 * A server restarts empty, and a client with a stale endpoint list bootstraps it before the others reclaim
 * it.
 */
import { describe, expect, test } from "vitest";
import { openSession } from "../../../../../src/core/store/session.js";
import type { MemoryBackend } from "../../../../../src/backends/memory.js";
import type { Backend } from "../../../../../src/core/store/backend.js";
import type { ConnectionState, Connectivity } from "../../../../../src/core/store/connectivity.js";
import type { FaultyBackend } from "../../../../../src/testing/index.js";
import {
  BackendError,
  createLocker,
  type Lease,
  type Locker,
  type LockHeldError,
} from "../../../../../src/index.js";
import {
  ANY_DEPLOYMENT,
  createStage,
  makeVolatile,
  startedClient,
  warmSpares,
  type Stage,
} from "../stage.js";
import { tryWithDetails } from "../../../../tools/try-with-details.js";

const OPTIONS = { ttlMs: 30_000, maxValidityMs: 30_000, clockSkewMs: 100, waitMs: 10_000 };

/** Its servers can lose their data. */
function createForgetfulStage(seed = 1): Stage {
  const stage = createStage({ seed });
  makeVolatile(stage);
  return stage;
}

// A client that holds a lease extends it there.
test.each([false, true])(
  "nobody else gets the stale client's lock; the others hold a lease: %s",
  async (holds) => {
    const stage = createForgetfulStage();
    const { locker } = await startedClient(stage, OPTIONS);
    stage.memoryBackends[0]?.restart("lost");
    const old = stage.client({ ...OPTIONS, of: [0] });
    const lease = await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));
    if (holds) await stage.wait(locker.acquire("other", { keepAlive: true }));
    let locks = 0;
    for (let seconds = 0; seconds < 60; seconds++) {
      const second = await stage.wait(tryWithDetails(locker, "job").catch(() => undefined));
      if (second?.acquired === true) {
        expect(lease.remainingMs, `after ${seconds} s`).toBe(0);
        locks++;
        await stage.wait(second.release());
      }
      await stage.time.advance(1_000);
    }
    expect(locks).toBeGreaterThan(10);
  },
);

test("a client that waits for that lock asks about once a second", async () => {
  const stage = createForgetfulStage();
  const { locker, links } = await startedClient(stage, OPTIONS);
  stage.memoryBackends[0]?.restart("lost");
  const old = stage.client({ ...OPTIONS, of: [0] });
  await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));
  // Without a backoff, it would ask every 2 ms.
  for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  const { attempts } = (await stage.error(locker.acquire("job"))) as LockHeldError;
  expect(attempts).toBeLessThan(50);
});

test("a new client installs the membership on the server before it wins, even if that server replies first", async () => {
  const stage = createForgetfulStage();
  await startedClient(stage, OPTIONS);
  stage.memoryBackends[0]?.restart("lost");
  const { locker, links } = stage.client(OPTIONS);
  for (const link of links.slice(1)) link.setDelay({ toMs: [2, 2], backMs: [2, 2] });
  await stage.wait(locker.acquire("job"));
  const session = openSession(stage.memoryBackends[0] as MemoryBackend, { ...ANY_DEPLOYMENT, ...OPTIONS });
  expect((await session.status()).identity.membership).toBeDefined();
});

describe("a client that is far from that server", () => {
  test.each([false, true])(
    "loses the lock as soon as it learns of the other holder; the server was reclaimed: %s",
    async (isReclaimed) => {
      const stage = createForgetfulStage();
      const { locker, links } = await startedClient(stage, OPTIONS);
      const near = await startedClient(stage, OPTIONS);
      stage.memoryBackends[0]?.restart("lost");
      const old = stage.client({ ...OPTIONS, of: [0] });
      const first = await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));
      if (isReclaimed) await stage.wait(near.locker.acquire("other"));
      links[0]?.setDelay({ toMs: [100, 100], backMs: [100, 100] });
      let lease: Lease | undefined;
      const tookMs = await stage.lasting(locker.acquire("job").then((won) => (lease = won)));
      expect(tookMs).toBeLessThan(20);
      expect(lease?.signal.aborted).toBe(false);
      await stage.time.advance(1_500);
      expect(lease?.signal.aborted).toBe(true);
      expect(first.remainingMs).toBeGreaterThan(0);
    },
  );

  test("keeps the lock if nobody holds it there", async () => {
    const stage = createForgetfulStage();
    const { locker, links } = await startedClient(stage, OPTIONS);
    stage.memoryBackends[0]?.restart("lost");
    const old = stage.client({ ...OPTIONS, of: [0] });
    await stage.wait(old.locker.acquire("another job", { waitMs: 60_000, keepAlive: true }));
    links[0]?.setDelay({ toMs: [100, 100], backMs: [100, 100] });
    const lease = await stage.wait(locker.acquire("job", { keepAlive: true }));
    await stage.time.advance(60_000);
    expect(lease.remainingMs).toBeGreaterThan(0);
  });

  test("keeps the lock if the other holder has released it since that reply", async () => {
    const stage = createForgetfulStage();
    const { locker, links } = await startedClient(stage, OPTIONS);
    stage.memoryBackends[0]?.restart("lost");
    const old = stage.client({ ...OPTIONS, of: [0] });
    const first = await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));
    links[0]?.setDelay({ toMs: [100, 100], backMs: [100, 100] });
    const lease = await stage.wait(locker.acquire("job", { keepAlive: true }));
    // The reply that shows the other lock is in flight.
    await stage.time.advance(350);
    await stage.wait(first.release());
    await stage.time.advance(1_500);
    expect(lease.remainingMs).toBeGreaterThan(0);
  });
});

test("a refused client gets no lock when the server in use restarts, and only the tried ones keep their data", async () => {
  const stage = createForgetfulStage();
  const lease = await stage.wait(
    stage.client({ ...OPTIONS, of: [0] }).locker.acquire("job", { keepAlive: true }),
  );
  await startedClient(stage, { ...OPTIONS, of: [1, 2] });
  const { locker } = stage.client(OPTIONS);
  expect((await stage.error(locker.acquire("job"))).message).toContain("bootstrapped separately");
  stage.memoryBackends[0]?.restart("lost");
  expect((await stage.error(locker.acquire("job"))).message).toContain("bootstrapped separately");
  expect(lease.remainingMs).toBeGreaterThan(0);
});

test("a removed server that was bootstrapped again revokes a lease by its late reply, and no other lease follows", async () => {
  const stage = createForgetfulStage();
  await stage.wait((await startedClient(stage, OPTIONS)).locker.admin.changeServers({ without: ["b1"] }));
  stage.memoryBackends[0]?.restart("lost");
  await stage.wait(stage.client({ ...OPTIONS, of: [0] }).locker.acquire("job", { keepAlive: true }));
  const { locker, links } = stage.client(OPTIONS);
  links[0]?.setDelay({ toMs: [20, 20], backMs: [20, 20] });
  const second = await stage.wait(locker.acquire("job"));
  await stage.time.advance(200);
  expect(second.signal.aborted).toBe(true);
  expect((await stage.error(locker.acquire("job"))).message).toContain("bootstrapped separately");
});

test("a holder stays with its only server when that restarts, although others have bootstrapped the rest of its list", async () => {
  const stage = createForgetfulStage();
  const old = await startedClient(stage, { ...OPTIONS, of: [0] });
  await warmSpares(stage, OPTIONS);
  await stage.wait(stage.client(OPTIONS).locker.acquire("job", { keepAlive: true }));
  await startedClient(stage, { ...OPTIONS, of: [1, 2] });
  await stage.time.advance(5_000);
  stage.memoryBackends[0]?.restart("lost");
  expect((await stage.error(old.locker.acquire("job", { waitMs: 60_000 }))).code).toBe("LOCK_HELD");
});

test.each([false, true])(
  "there is one holder when the server in use restarts beside a tried one; the rival is new: %s",
  async (isNew) => {
    const stage = createForgetfulStage();
    const both = { ...OPTIONS, of: [0, 1] };
    await startedClient(stage, { ...OPTIONS, of: [0] });
    await warmSpares(stage, both);
    const [holder, running] = [stage.client(both), await startedClient(stage, both)];
    const lease = await stage.wait(holder.locker.acquire("job", { keepAlive: true }));
    await startedClient(stage, { ...OPTIONS, of: [1] });
    await stage.time.advance(5_000);
    expect(holder.events("warning").map(({ message }) => message)).toContainEqual(
      expect.stringContaining("b2 belongs to another deployment"),
    );

    stage.memoryBackends[0]?.restart("lost");
    await stage.error((isNew ? stage.client(both) : running).locker.acquire("job"));
    expect(lease.remainingMs).toBeGreaterThan(0);
  },
);

test("a holder that probes only after the pause stays with its only server", async () => {
  const stage = createForgetfulStage();
  await startedClient(stage, { ...OPTIONS, of: [0] });
  await warmSpares(stage, OPTIONS);
  const holder = stage.client(OPTIONS);
  await stage.wait(holder.locker.acquire("job", { keepAlive: true }));
  await startedClient(stage, { ...OPTIONS, of: [1, 2] });
  holder.links[0]?.kill();
  stage.memoryBackends[0]?.restart("lost");
  const deployment = { ...ANY_DEPLOYMENT, ...OPTIONS, quarantineMs: 30_000 };
  const session = openSession(stage.memoryBackends[0] as MemoryBackend, deployment);
  await session.status();
  await stage.time.advance(4_000);
  holder.links[0]?.revive();
  await stage.time.advance(2_000);
  expect((await session.status()).identity.membership).toBeDefined();
});

test("a client does not join by what a server said long ago", async () => {
  const stage = createForgetfulStage();
  const both = { ...OPTIONS, of: [0, 1] };
  const idle = await startedClient(stage, both);
  for (const i of [0, 1]) stage.memoryBackends[i]?.restart("lost");
  await startedClient(stage, { ...OPTIONS, of: [0] });
  await warmSpares(stage, both);
  await stage.wait(stage.client(both).locker.acquire("job", { keepAlive: true }));
  await startedClient(stage, { ...OPTIONS, of: [1] });
  idle.links[0]?.setDelay({ toMs: [20, 20], backMs: [20, 20] });
  expect((await stage.error(idle.locker.acquire("job"))).message).toContain("bootstrapped separately");
});

test("a server that was tried alone under another address is reclaimed, even if it replies first", async () => {
  const stage = createForgetfulStage();
  await startedClient(stage, OPTIONS);
  stage.memoryBackends[0]?.restart("lost");
  const backends = [{ ...(stage.memoryBackends[0] as MemoryBackend), name: "localhost", client: {} }];
  const alone = createLocker({ ...OPTIONS, backends, system: stage.time.process() });
  await stage.wait(alone.withLock("try", () => undefined));
  const { locker, links } = stage.client(OPTIONS);
  for (const link of links.slice(1)) link.setDelay({ toMs: [2, 2], backMs: [2, 2] });
  await stage.wait(locker.withLock("job", () => undefined));
  expect((await stage.error(alone.acquire("job"))).message).toContain("the membership now has 3 backends");
});

test("an operator overrules the membership that an overlooked client brings back", async () => {
  const stage = createForgetfulStage();
  const figures = { maxValidityMs: 2_000, clockSkewMs: 0, waitMs: 10_000 };
  const overlooked = stage.client(figures).locker;
  const team = stage.client({ ...figures, of: [0] }).locker;
  const lock = (locker: Locker): Promise<void> => stage.wait(locker.withLock("job", () => undefined));
  await lock(overlooked);
  stage.memoryBackends[0]?.restart("lost");
  await lock(team);
  await lock(overlooked);
  expect((await stage.error(team.acquire("job"))).message).toContain("the membership now has 3 backends");
  await stage.wait(team.admin.bootstrap({ force: true }));
  await lock(team);
  const lease = await stage.wait(team.acquire("job", { keepAlive: true }));
  for (let i = 0; i < 10; i++) {
    const { locker, links } = stage.client(figures);
    // The others reply before the server that was taken from them.
    links[0]?.setDelay({ toMs: [i / 2, i / 2], backMs: [0, 0] });
    const second = await stage.wait(tryWithDetails(locker, "job").catch(() => undefined));
    await stage.time.advance(10);
    expect(second?.acquired === true && second.remainingMs > 0, `${i}`).toBe(false);
  }
  expect(lease.remainingMs).toBeGreaterThan(0);
  await stage.wait(lease.release());
  await lock(team);
});

test("the bootstrap of a restarted server by an operator overrules nobody, and waits for holders", async () => {
  for (const holds of [false, true]) {
    const stage = createForgetfulStage();
    const { locker } = await startedClient(stage, OPTIONS);
    const lease = await stage.wait(locker.acquire("job", { keepAlive: true }));
    if (!holds) await stage.wait(lease.release());
    stage.memoryBackends[0]?.restart("lost");
    const alone = stage.client({ ...OPTIONS, of: [0] }).locker;
    const start = stage.wait(alone.admin.bootstrap());
    if (holds) await expect(start).rejects.toThrow("the membership now has 3 backends");
    else expect(await start).toEqual({ outcome: "initialized", initialized: ["b1"] });
    const other = await stage.wait(tryWithDetails(alone, "job").catch(() => undefined));
    expect(other?.acquired === true).toBe(!holds);
    const young = stage.client(OPTIONS).locker;
    for (let i = 0; i < 5; i++) expect((await stage.wait(tryWithDetails(young, "job"))).acquired).toBe(false);
    await stage.wait(young.withLock("other", () => undefined));
  }
});

test.each([1, 5, 20, 60])(
  "an idle client gets no lock that a stale client holds on a restarted server, %i ms away",
  async (ms) => {
    for (const at of [0, 1, 2]) {
      const stage = createForgetfulStage();
      const figures = { maxValidityMs: 2_000, clockSkewMs: 0 };
      const idle = stage.client(figures);
      const range = [ms * 0.9, ms * 1.1] as const;
      for (const link of idle.links) link.setDelay({ toMs: range, backMs: range });
      await stage.wait(idle.locker.withLock("warm", { waitMs: 15_000 }, () => undefined));
      await stage.time.advance(5_000);
      stage.memoryBackends[at]?.restart("lost");
      const old = stage.client({ ...figures, of: [at] });
      const lease = await stage.wait(old.locker.acquire("nightly", { keepAlive: true, waitMs: 8_000 }));
      for (let i = 0; i < 10; i++) {
        const second = await stage.wait(tryWithDetails(idle.locker, "nightly").catch(() => undefined));
        expect(second?.acquired === true && lease.remainingMs > 0, `server ${at}, try ${i}`).toBe(false);
        await stage.time.advance(20);
      }
    }
  },
);

test("a client that repaired the server before its votes were counted sees that lock too", async () => {
  const stage = createForgetfulStage();
  const { locker, links } = await startedClient(stage, OPTIONS);
  stage.memoryBackends[1]?.restart("lost");
  const old = stage.client({ ...OPTIONS, of: [1] });
  const lease = await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));
  // The restarted server replies first, and is repaired while the other replies are in flight.
  for (const link of [links[0], links[2]]) link?.setDelay({ toMs: [30, 30], backMs: [30, 30] });
  const second = await stage.wait(tryWithDetails(locker, "job").catch(() => undefined));
  expect(second?.acquired === true && lease.remainingMs > 0).toBe(false);
});

test.each([0, 2, 20])(
  "with a distant server, a win waits as long again as the quorum took (%i ms), at least 5 ms",
  async (quorumMs) => {
    const stage = createForgetfulStage();
    const { locker, links } = await startedClient(stage, OPTIONS);
    await stage.time.advance(5_000);
    for (const [i, ms] of [quorumMs, quorumMs, 1_000].entries())
      links[i]?.setDelay({ toMs: [ms, ms], backMs: [0, 0] });
    const tookMs = await stage.lasting(locker.acquire("job"));
    expect(tookMs).toBe(quorumMs + Math.max(quorumMs, 5));
  },
);

test("running clients get locks after other listed servers were quarantined manually, and the one in use restarts", async () => {
  const stage = createForgetfulStage();
  const figures = { maxValidityMs: 2_000, clockSkewMs: 0 };
  // Each new server was tried alone.
  for (const i of [0, 1, 2]) {
    await stage.wait(stage.client({ ...figures, of: [i] }).locker.withLock("try", () => undefined));
  }
  const { locker } = stage.client(figures);
  for (const name of ["b2", "b3"]) {
    expect((await stage.error(locker.acquire("job"))).message).toContain("quorum-lock quarantine");
    await stage.wait(locker.admin.quarantine(name));
    await stage.time.advance(3_000);
  }
  await stage.wait(locker.withLock("job", () => undefined));
  stage.memoryBackends[0]?.restart("lost");
  await stage.wait(locker.withLock("job", { waitMs: 10_000 }, () => undefined));
});

test("a new client gets no lock that a stale client holds, in whatever order the replies arrive", async () => {
  for (let seed = 0; seed < 60; seed++) {
    const stage = createForgetfulStage(seed);
    await startedClient(stage, OPTIONS);
    stage.memoryBackends[0]?.restart("lost");
    const old = stage.client({ ...OPTIONS, of: [0] });
    const lease = await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));
    const { locker, links } = stage.client(OPTIONS);
    for (const link of links) link.setDelay({ toMs: [1, 5], backMs: [1, 5] });
    const second = await stage.wait(
      locker.acquire("job", { waitMs: 500, keepAlive: true }).catch(() => undefined),
    );
    await stage.time.advance(20);
    expect((second?.remainingMs ?? 0) > 0 && lease.remainingMs > 0, `seed ${seed}`).toBe(false);
  }
});

test.each([0, 1_900])(
  "after all servers restart at once, a holder that reaches one of them keeps its lock, won %i ms late",
  async (lateMs) => {
    const stage = createForgetfulStage();
    const { locker, links } = await startedClient(stage, OPTIONS);
    links[1]?.setDelay({ toMs: [0, 0], backMs: [lateMs, lateMs] });
    links[2]?.hang();
    const winning = locker.acquire("job", { keepAlive: true });
    await stage.time.advance(20);
    for (const each of stage.memoryBackends) each.restart("lost");
    const young = stage.client(OPTIONS).locker;
    const second = tryWithDetails(young, "job").catch(() => undefined);
    const first = await stage.wait(winning);
    links[1]?.kill();
    expect((await stage.wait(second))?.acquired).toBe(false);
    expect(first.remainingMs).toBeGreaterThan(0);
    for (const link of links) link.revive();
    await stage.time.advance(30_000);
    await stage.wait(young.withLock("other", () => undefined));
  },
);

describe("a restarted server whose reply trails the quorum", () => {
  async function takeOver(stage: Stage): Promise<void> {
    stage.memoryBackends[0]?.restart("lost");
    const old = stage.client({ ...OPTIONS, of: [0] });
    await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));
  }

  test("is awaited, although a request to it once timed out", async () => {
    const stage = createForgetfulStage();
    const { locker, links } = await startedClient(stage, OPTIONS);
    links[0]?.refuse(new BackendError("BACKEND_TIMEOUT", { backend: "b1", detail: "timed out" }));
    await stage.wait(locker.withLock("other", () => undefined));
    await stage.time.advance(120_000);
    links[0]?.refuse(undefined);
    await takeOver(stage);

    links[0]?.setDelay({ toMs: [1, 1], backMs: [1, 1] });
    expect(await stage.wait(locker.tryAcquire("job"))).toBeUndefined();
  });

  test("is awaited by a client whose own bootstrap pause is longer", async () => {
    const stage = createForgetfulStage();
    const { locker, links } = await startedClient(stage, { ...OPTIONS, clockSkewMs: 10_000 });
    await stage.wait(locker.withLock("other", () => undefined));
    await takeOver(stage);

    links[0]?.setDelay({ toMs: [1, 1], backMs: [1, 1] });
    expect(await stage.wait(locker.tryAcquire("job"))).toBeUndefined();
  });

  /** A client whose connection to the first server is controlled by the test. */
  function connectingClient(stage: Stage) {
    const { links } = stage.client(OPTIONS);
    const system = stage.time.process();
    let openedAt = system.now();
    let withoutConnection: ConnectionState | undefined;
    const connectivity: Connectivity = {
      connect: () => undefined,
      state: () =>
        withoutConnection ?? {
          kind: "open",
          forMs: system.now() - openedAt,
        },
    };
    const [link, ...others] = links as [FaultyBackend, ...FaultyBackend[]];
    const first: Backend = { ...link, open: (deployment) => ({ ...link.open(deployment), connectivity }) };
    return {
      locker: createLocker({ ...OPTIONS, backends: [first, ...others], fanOut: "all", system }),
      link,
      reconnect: () => void (openedAt = system.now()),
      disconnect: (state: ConnectionState) => void (withoutConnection = state),
    };
  }

  type Client = ReturnType<typeof connectingClient>;

  async function idleClient(stage: Stage): Promise<Client> {
    const client = connectingClient(stage);
    await stage.wait(client.locker.withLock("warm", () => undefined));
    await stage.time.advance(5_000);
    return client;
  }

  async function failOnce(stage: Stage, { locker, link }: Client): Promise<void> {
    link.refuse(
      new BackendError(
        "BACKEND_NOT_CONNECTED",
        { backend: "b1", detail: "refused" },
        new Error("ECONNREFUSED"),
      ),
    );
    await stage.wait(locker.withLock("other", () => undefined));
    await stage.time.advance(1);
    link.refuse(undefined);
  }

  const DIALING: ConnectionState = {
    kind: "dialing",
    forMs: 0,
    waitingFor: "the login",
    isPresumedDown: false,
    ended: new Promise(() => undefined),
  };

  describe.each<[string, (client: Client) => void]>([
    ["is new", (client) => client.reconnect()],
    ["is being opened", (client) => client.disconnect(DIALING)],
    ["is closed", (client) => client.disconnect({ kind: "closed" })],
  ])("with a connection that %s", (state, change) => {
    test(`is awaited for longer if its connection ${state}`, async () => {
      const stage = createForgetfulStage();
      const client = await idleClient(stage);
      change(client);
      await takeOver(stage);

      client.link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
      expect(await stage.wait(client.locker.tryAcquire("job"))).toBeUndefined();
    });

    test("delays only one lock if it hangs", async () => {
      const stage = createForgetfulStage();
      const client = await idleClient(stage);
      change(client);
      client.link.hang();

      expect(await stage.lasting(client.locker.acquire("first"))).toBe(100);
      await stage.time.advance(10);
      expect(await stage.lasting(client.locker.acquire("second"))).toBe(0);
    });

    test(`doesn't delay every lock if it keeps failing, and its connection ${state}`, async () => {
      const stage = createForgetfulStage();
      const client = await idleClient(stage);
      change(client);
      await stage.time.advance(10);
      await failOnce(stage, client);

      client.link.hang();
      expect(await stage.lasting(client.locker.acquire("next"))).toBe(5);
    });
  });

  test("is awaited for longer once its refusal is old enough for a stale client to have taken it", async () => {
    const stage = createForgetfulStage();
    const client = await idleClient(stage);
    client.disconnect({ kind: "closed" });
    await failOnce(stage, client);
    await stage.time.advance(5_000);

    client.link.hang();
    expect(await stage.lasting(client.locker.acquire("next"))).toBe(100);
  });

  test("is awaited for longer by a process that has never heard from it", async () => {
    const stage = createForgetfulStage();
    await startedClient(stage, OPTIONS);
    await takeOver(stage);

    const { locker, link } = connectingClient(stage);
    link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    expect(await stage.wait(locker.tryAcquire("job"))).toBeUndefined();
  });

  test("delays no lock for long if it hangs on a connection over which it has replied", async () => {
    const stage = createForgetfulStage();
    const { locker, link } = await idleClient(stage);
    link.hang();

    expect(await stage.lasting(locker.acquire("first"))).toBe(5);
  });
});

test("a new client respects a stale client's lock that it has seen long before its quorum", async () => {
  const stage = createForgetfulStage();
  await startedClient(stage, OPTIONS);
  stage.memoryBackends[0]?.restart("lost");
  const old = stage.client({ ...OPTIONS, of: [0] });
  const lease = await stage.wait(old.locker.acquire("job", { waitMs: 60_000, keepAlive: true }));

  const { locker, links } = stage.client(OPTIONS);
  links[0]?.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  links[2]?.setDelay({ toMs: [0, 0], backMs: [600, 600] });
  const second = await stage.wait(locker.acquire("job", { waitMs: 5_000 }).catch(() => undefined));
  expect([lease.remainingMs > 0, second]).toEqual([true, undefined]);
});
