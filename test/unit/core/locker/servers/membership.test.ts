/**
 * One scenario for each way in which the rules of `protocol/membership.ts` could give two holders, or no
 * lock.
 */
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { resolveAcquire } from "../../../../../src/core/options/calls.js";
import { createStage, startedClient, wipe, type Client, type ClientOptions, type Stage } from "../stage.js";
import {
  ABC,
  ABD,
  expectWaitsFor,
  frozenHolder,
  loseWrite,
  MISMATCH,
  QUARANTINE_MS,
  membershipsOn,
  without,
} from "./scenes.js";

const OURS = "b1 b2 b3";

function tryLock(stage: Stage, { locker }: Client, key = "other"): Promise<unknown> {
  return stage.wait(locker.withLock(key, { waitMs: 0 }, () => "ran"));
}

/** C has restarted, and a client whose only server is C has taken it. */
async function strayMembershipOnC(stage: Stage): Promise<void> {
  wipe(stage, [2]);
  await stage.wait(stage.client({ of: [2] }).locker.admin.bootstrap());
}

/** A `change-servers` was interrupted after its first write. */
async function retireC(stage: Stage): Promise<void> {
  const session = stage.session(2);
  const { incarnation, membership = expect.fail("it is set up") } = (await session.status()).identity;
  await session.writeMembership({
    incarnation,
    membership: { ...membership, isRetired: true },
    skipsQuarantine: false,
  });
}

describe("a server only votes for clients with its membership", () => {
  test.for<[string, ClientOptions, RegExp]>([
    [
      "one server swapped",
      { of: ABD },
      /it expects b3 where this client has b4\. Correct this client.*runbook\.md/,
    ],
    ["a subset", { of: [1] }, /it also expects b1 and b3, which this client lacks/],
    ["a superset", { of: [0, 1, 2, 3] }, /it doesn't expect b4, which this client has/],
    [
      "another maxValidityMs",
      { of: ABC, maxValidityMs: 5_000 },
      /maxValidityMs 60000, but .* maxValidityMs 5000/,
    ],
    ["another quorum", { of: ABC, quorum: 3 }, /quorum 2, but this client has quorum 3/],
    ["no restart guard", { of: ABC, restartGuard: "off" }, /restartGuard "on", but .* restartGuard "off"/],
  ])("%s", async ([, options, message]) => {
    const stage = createStage({ n: 4 });
    const holder = await startedClient(stage, { of: ABC });
    holder.links[1]?.kill();
    const lease = await stage.wait(holder.locker.acquire("job", { keepAlive: true }));

    const { locker } = stage.client(options);
    const refusal = { ...MISMATCH, message: expect.stringMatching(message) };
    expect(await stage.error(locker.acquire("job", { waitMs: 2 * QUARANTINE_MS }))).toMatchObject(refusal);
    expect(await stage.error(locker.isLocked("job"))).toMatchObject(MISMATCH);
    expect(await stage.error(locker.admin.bootstrap({ force: true }))).toMatchObject(MISMATCH);
    expect(lease.remainingMs).toBeGreaterThan(0);
    expect(await membershipsOn(stage)).toEqual([OURS, OURS, OURS, "blank"]);
  });

  test("and the order of the backends doesn't matter", async () => {
    const stage = createStage();
    await startedClient(stage);
    expect(await tryLock(stage, stage.client({ of: [2, 0, 1] }))).toBe("ran");
  });

  test("and a blank one for nobody", async () => {
    const stage = createStage();
    const lease = await frozenHolder(stage, await startedClient(stage));
    wipe(stage, [0, 1]);
    const rival = stage.client({ beforeMembershipWrite: loseWrite });
    await expect(tryLock(stage, rival, "job")).rejects.toMatchObject({ code: "NO_QUORUM" });
    expect(lease.remainingMs).toBeGreaterThan(0);
  });
});

describe("a quarantine", () => {
  test.for(["lost", "kept"] as const)("follows a restart of two servers whose data is %s", async (data) => {
    const stage = createStage();
    const lease = await frozenHolder(stage, await startedClient(stage));
    for (const index of [0, 1]) {
      await stage.session(index).forceRelease("job");
      stage.memoryBackends[index]?.restart(data);
    }
    await expectWaitsFor(stage, lease, stage.client());
  });

  test.for([false, true])("isn't shortened by init (force: %s)", async (force) => {
    const stage = createStage();
    const lease = await frozenHolder(stage, await startedClient(stage));
    wipe(stage);
    const rival = stage.client();
    await expect(tryLock(stage, rival)).rejects.toMatchObject({ code: "QUARANTINED" });

    const report = await stage.wait(stage.client().locker.admin.bootstrap({ force }));
    expect(report).toEqual({ outcome: "in-use", initialized: [] });
    await expectWaitsFor(stage, lease, rival);
  });

  test("isn't skipped by init while one server has its membership", async () => {
    const stage = createStage();
    const lease = await frozenHolder(stage, await startedClient(stage));
    wipe(stage, [0, 1]);
    const report = await stage.wait(stage.client().locker.admin.bootstrap());
    expect(report).toEqual({ outcome: "in-use", initialized: ["b1", "b2"] });
    await expectWaitsFor(stage, lease, stage.client());
  });

  test.for([{ clockSkewMs: 5_000 }, { driftPpm: 100_000 }])(
    "doesn't restore a lock any sooner for a client with %o",
    async (cautious) => {
      const stage = createStage();
      const other = await startedClient(stage);
      const lease = await stage.wait(stage.client({ ttlMs: 30_000, ...cautious }).locker.acquire("job"));
      wipe(stage, [0]);
      await tryLock(stage, other);

      const isRestored = async (): Promise<boolean> => {
        for (let i = 0; i < 2; i++) await stage.wait(lease.extend());
        await stage.time.advance(10);
        return (await stage.owners("job"))[0] !== undefined;
      };
      expect(await isRestored()).toBe(false);
      await stage.time.advance(2_500);
      expect(await isRestored()).toBe(true);
    },
  );
});

describe("a client that sees another membership", () => {
  test("locks and extends nothing, although its other servers are a quorum, and says so once", async () => {
    const stage = createStage();
    const client = await startedClient(stage);
    const lease = await stage.wait(client.locker.acquire("job", { keepAlive: true }));
    await strayMembershipOnC(stage);

    await stage.time.advance(2_000);
    expect(lease.signal.reason).toMatchObject({
      message: expect.stringContaining("it doesn't expect b1 and b2"),
    });
    await expect(tryLock(stage, client)).rejects.toMatchObject(MISMATCH);
    expect(client.events("warning")).toMatchObject([{ ...MISMATCH, backend: "b3" }]);
  });

  test("ends every kind of lease at once, and leaves the locks to their release", async () => {
    const stage = createStage();
    const client = await startedClient(stage, { ttlMs: 30_000 });
    const { locker } = client;
    const leases = [
      await stage.wait(locker.acquire("renewed", { keepAlive: true })),
      await stage.wait(locker.acquire("plain", { keepAlive: false })),
      await stage.wait(locker.acquire("long", { keepAlive: false, ttlMs: 3_600_000 })),
      await stage.wait(locker.semaphore("pool", { permits: 2 }).acquire()),
    ];
    const job = locker.withLock("job", ({ signal }) => once(signal, "abort"));
    const failing = job.catch((error: unknown) => error);
    await stage.time.advance(10);
    await strayMembershipOnC(stage);

    const lasting = stage.lasting(Promise.all([locker.isLocked("other").catch(() => undefined), failing]));
    expect(await lasting).toBeLessThan(100);
    expect(await failing).toMatchObject({ code: "LEASE_LOST", reason: "revoked" });
    expect(leases.map(({ remainingMs }) => remainingMs)).toEqual([0, 0, 0, 0]);
    expect(client.events("lost")).toHaveLength(5);
    expect((await stage.owners("plain"))[0]).toBeDefined();
  });

  test("gets no valid lease from an attempt that it had won before", async () => {
    const stage = createStage();
    const client = await startedClient(stage);
    const { context, engine } = internalsOf(client.locker);
    const options = resolveAcquire({}, context.resolved, "manual");
    const won = await stage.wait(engine.win(engine.begin("job", options)));
    await strayMembershipOnC(stage);
    await stage.wait(context.servers.survey());

    expect(engine.startLease(won, options).signal.reason).toMatchObject({ reason: "revoked" });
  });

  test("doesn't win the attempt in which it sees it", async () => {
    const stage = createStage();
    const client = await startedClient(stage);
    await strayMembershipOnC(stage);
    for (const link of client.links.slice(0, 2)) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    await expect(tryLock(stage, client)).rejects.toMatchObject(MISMATCH);
  });

  test("never takes that server back, however long a majority has its own membership", async () => {
    const stage = createStage();
    const client = await startedClient(stage);
    await strayMembershipOnC(stage);
    for (let i = 0; i < 3; i++) {
      await tryLock(stage, client).catch(() => undefined);
      await stage.time.advance(QUARANTINE_MS);
    }
    await expect(tryLock(stage, client)).rejects.toMatchObject(MISMATCH);
    expect(await membershipsOn(stage)).toEqual([OURS, OURS, "b3"]);
  });

  test("sets up no blank server", async () => {
    const stage = createStage();
    const client = await startedClient(stage);
    await strayMembershipOnC(stage);
    wipe(stage, [0]);
    client.links[2]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    await tryLock(stage, client).catch(() => undefined);
    await stage.time.advance(1_000);
    expect(await membershipsOn(stage)).toEqual(["blank", OURS, "b3"]);
  });

  test("is stopped by a reply that arrives after its first lock is over", async () => {
    const stage = createStage();
    await startedClient(stage);
    await strayMembershipOnC(stage);
    const client = stage.client();
    client.links[2]?.setDelay({ toMs: [400, 400], backMs: [400, 400] });
    expect(await stage.lasting(client.locker.withLock("job", () => undefined))).toBe(0);

    await stage.time.advance(1_000);
    await expect(tryLock(stage, client)).rejects.toMatchObject(MISMATCH);
  });

  test("forgets its own membership", async () => {
    const stage = createStage();
    const client = await startedClient(stage);
    await strayMembershipOnC(stage);
    await tryLock(stage, client).catch(() => undefined);
    await expect(tryLock(stage, client)).rejects.toMatchObject(MISMATCH);

    wipe(stage, [0, 1]);
    client.links[2]?.kill();
    await expect(tryLock(stage, client)).rejects.toMatchObject({ code: "NO_QUORUM" });
    expect(await membershipsOn(stage)).toEqual(["blank", "blank", "b3"]);
  });

  test.for(["kill", "hang", "wipe"] as const)("goes on once a fresh read shows none: %s", async (end) => {
    const stage = createStage();
    const client = await startedClient(stage, { ttlMs: 30_000 });
    const lease = await stage.wait(client.locker.acquire("job", { keepAlive: true }));
    await retireC(stage);
    await stage.time.advance(12_000);
    expect(await stage.error(lease.extend())).toMatchObject(MISMATCH);

    if (end === "wipe") wipe(stage, [2]);
    else client.links[2]?.[end]();
    await stage.time.advance(60_000);
    expect(lease.remainingMs).toBeGreaterThan(0);
    expect(await tryLock(stage, client)).toBe("ran");
  });
});

describe("a client that has seen its membership", () => {
  test("keeps its lease through a rolling restart", async () => {
    const stage = createStage();
    const { locker } = await startedClient(stage, { ttlMs: 10_000 });
    const lease = await stage.wait(locker.acquire("job", { keepAlive: true }));
    for (const index of ABC) {
      wipe(stage, [index]);
      await stage.time.advance(10_000);
    }
    expect(lease.remainingMs).toBeGreaterThan(0);
    expect(new Set(await stage.owners("job"))).toEqual(new Set([expect.any(String)]));
  });

  test.for(["kill", "hang"] as const)("heals two servers while the third is down: %s", async (fault) => {
    const stage = createStage();
    const client = await startedClient(stage);
    const lease = await frozenHolder(stage, stage.client());
    wipe(stage);
    client.links[2]?.[fault]();
    await expectWaitsFor(stage, lease, client);
  });

  test("can't reach a later incarnation with a delayed write", async () => {
    const stage = createStage({ n: 1 });
    void stage
      .client({ beforeMembershipWrite: () => stage.time.sleep(1_000) })
      .locker.acquire("other")
      .catch(() => undefined);
    await stage.time.advance(10);
    const lease = await frozenHolder(stage, stage.client());
    wipe(stage);
    await stage.time.advance(1_500);
    await expectWaitsFor(stage, lease, stage.client());
  });

  test("doesn't set up a later incarnation as an initial member after a conflict", async () => {
    const stage = createStage({ n: 1 });
    const session = stage.session(0);
    const { incarnation } = (await session.status()).identity;
    const lease = await frozenHolder(stage, stage.client());
    const { membership = expect.fail("it is set up") } = (await session.status()).identity;
    wipe(stage);
    expect(await session.writeMembership({ incarnation, membership, skipsQuarantine: true })).toBeUndefined();
    await expectWaitsFor(stage, lease, stage.client());
  });
});

describe("a new client", () => {
  test.for(["kill", "hang"] as const)(
    "locks at once while a majority that is set up answers: %s",
    async (fault) => {
      const stage = createStage();
      await startedClient(stage);
      const { locker, links } = stage.client();
      links[2]?.[fault]();
      expect(await stage.lasting(locker.acquire("job"))).toBe(0);
    },
  );

  test.for(["kill", "hang"] as const)(
    "with a wrong membership sets up nothing while the server that would refuse it is silent: %s",
    async (fault) => {
      const stage = createStage({ n: 5 });
      await startedClient(stage, { of: ABC });
      const { locker, links } = stage.client({ of: [0, 3, 4] });
      links[0]?.[fault]();
      const { message } = await stage.error(locker.acquire("job", { waitMs: 2 * QUARANTINE_MS }));
      expect(message).toMatch(
        /^no quorum.*can't start without b1, .* start the missing backends.*restarts.md/,
      );
      expect((await membershipsOn(stage)).slice(3)).toEqual(["blank", "blank"]);
    },
  );

  test("goes on without a dead server after init --force, and a quarantine", async () => {
    const stage = createStage();
    const lease = await frozenHolder(stage, await startedClient(stage));
    wipe(stage);
    const { admin } = without(stage, [2]).locker;
    expect(await stage.error(admin.bootstrap())).toMatchObject({ code: "NO_QUORUM" });
    expect(await stage.wait(admin.bootstrap({ force: true }))).toMatchObject({ outcome: "recovered" });
    await expectWaitsFor(stage, lease, without(stage, [2]));
  });

  test("doesn't combine replies from before and after a lock was lost", async () => {
    const stage = createStage({ durable: [1, 2] });
    const slow = stage.client();
    slow.links[0]?.hang();
    void slow.locker.acquire("other").catch(() => undefined);
    await stage.time.advance(10);

    const holder = stage.client({ beforeMembershipWrite: (position) => position === 2 && loseWrite() });
    const lease = await frozenHolder(stage, holder);
    wipe(stage, [0]);
    slow.links[0]?.resume();
    await stage.time.advance(100);
    await expectWaitsFor(stage, lease, stage.client());
  });

  test("sets up no volatile server before the durable one", async () => {
    const stage = createStage({ durable: [2] });
    const client = stage.client({ beforeMembershipWrite: (position) => position === 2 && loseWrite() });
    await expect(tryLock(stage, client)).rejects.toMatchObject({ code: "NO_QUORUM" });
    expect(await membershipsOn(stage)).toEqual(["blank", "blank", "blank"]);
  });
});

describe("the first lock", () => {
  const SETUPS = {
    "a durable server beside two that have just started": () => {
      const stage = createStage({ durable: [1] });
      wipe(stage, [0, 2]);
      return stage;
    },
    "three durable servers": () => createStage({ durable: ABC }),
    "three servers that have been running for a while": () => createStage(),
  };

  test.for(Object.entries(SETUPS))("of ten racing clients needs no wait on %s", async ([, create]) => {
    const stage = create();
    const clients = Array.from({ length: 10 }, () => stage.client());
    for (const { links } of clients)
      for (const link of links) link.setDelay({ toMs: [0, 8], backMs: [0, 8] });
    const locks = clients.map(({ locker }, i) => locker.withLock(`job-${i}`, { waitMs: 0 }, () => i));
    expect(await stage.wait(Promise.all(locks))).toHaveLength(10);

    await stage.time.advance(500);
    for (const index of ABC) expect(await stage.session(index).peek()).toMatchObject({ kind: "in-service" });
    expect(clients.flatMap(({ events }) => events("warning"))).toEqual([]);
  });

  test("needs no wait if another client has crashed after setting up one server", async () => {
    const stage = SETUPS["a durable server beside two that have just started"]();
    const crashing = stage.client({ beforeMembershipWrite: (position) => position !== 1 && loseWrite() });
    await tryLock(stage, crashing).catch(() => undefined);
    expect(await membershipsOn(stage)).toEqual(["blank", OURS, "blank"]);
    expect(await tryLock(stage, stage.client())).toBe("ran");
  });

  test("waits if an initial member has restarted since it was named", async () => {
    const stage = createStage({ durable: [1] });
    const lease = await frozenHolder(stage, stage.client());
    wipe(stage, [0, 2]);
    await expectWaitsFor(stage, lease, stage.client());
  });

  test("waits once on servers that have just started, with one warning that says why", async () => {
    const stage = createStage();
    const lease = await frozenHolder(stage, stage.client());
    wipe(stage);
    const client = stage.client();
    await expectWaitsFor(stage, lease, client);
    const message =
      /may have lost locks.*resumes in 1m.*quorum-lock init.*never after a restart.*happens once/;
    expect(client.events("warning")).toMatchObject([
      { code: "LONG_WAIT", message: expect.stringMatching(message) },
    ]);
  });

  test("waits if only one server has just started", async () => {
    const stage = createStage();
    wipe(stage, [0]);
    await expect(tryLock(stage, stage.client())).rejects.toMatchObject({ code: "QUARANTINED" });
  });

  test("needs no wait once restarted servers have been up for a quarantine", async () => {
    const stage = createStage();
    await startedClient(stage);
    wipe(stage);
    await stage.time.advance(QUARANTINE_MS);
    expect(await stage.wait(stage.client().locker.isLocked("job"))).toBe(false);
    expect(await tryLock(stage, stage.client())).toBe("ran");
  });

  test("needs no wait after init, even if several run at once", async () => {
    const stage = createStage();
    wipe(stage);
    await stage.wait(Promise.all(ABC.map(() => stage.client().locker.admin.bootstrap())));
    expect(await tryLock(stage, stage.client())).toBe("ran");
  });

  test('needs no wait with restartGuard "off"', async () => {
    const stage = createStage();
    wipe(stage);
    expect(await tryLock(stage, stage.client({ restartGuard: "off" }))).toBe("ran");
  });
});

describe("a host that knows a server by another name", () => {
  test("shares the locks of a lone server", async () => {
    const stage = createStage({ n: 1 });
    const lease = await frozenHolder(stage, stage.client());
    await expectWaitsFor(stage, lease, stage.client({ aliases: [0] }));
  });

  test("is refused by three, until it pins the id that the error shows", async () => {
    const stage = createStage();
    const lease = await frozenHolder(stage, stage.client());
    const { message } = await stage.error(stage.client({ aliases: [0] }).locker.acquire("job"));
    const [, listId] = /\(listId "(\w+)"\)/.exec(message) ?? [];
    await expectWaitsFor(stage, lease, stage.client({ aliases: [0], listId }));
  });

  test("can't hide another number of servers behind a pinned id", async () => {
    const stage = createStage({ n: 5 });
    await startedClient(stage, { of: [0, 1, 2, 3], listId: "pinned" });
    const client = stage.client({ listId: "pinned" });
    await expect(tryLock(stage, client)).rejects.toMatchObject(MISMATCH);
  });
});
