/** Handing a lock to another process. */
import { inspect } from "node:util";
import { describe, expect, test } from "vitest";
import type { Lease } from "../../../../../src/index.js";
import { fc } from "../../../../support/fast-check.js";
import { createStage, startedClient, startedStage, type ClientOptions } from "../stage.js";

const TTL_MS = 20_000;
const KEY = "order 42\n☕";

async function setUp(options: ClientOptions = {}, ttlMs = TTL_MS) {
  const holder = await startedStage(options);
  const { stage, locker } = holder;
  // The first attempt of each second asks all members.
  await stage.wait(locker.withLock("(all)", { ttlMs }, () => undefined));
  const lease = await stage.wait(locker.acquire(KEY, { ttlMs, keepAlive: false }));
  const copies = async (): Promise<number> => (await stage.owners(KEY)).filter(Boolean).length;
  return { ...holder, ...stage, lease, copies };
}

describe("detach", () => {
  test.each([TTL_MS, 120_000])(
    "ends the lease, and leaves the lock for the rest of its %i ms",
    async (ttlMs) => {
      const { lease, locker, time, wait, copies, events } = await setUp({}, ttlMs);
      await time.advance(5_000);
      await wait(lease.detach());
      expect([lease.remainingMs, await wait(lease.release())]).toEqual([0, "not-owner"]);
      expect(await wait(locker.close())).toEqual({ unreleased: [] });

      await time.advance(ttlMs - 5_010);
      expect(await copies()).toBe(3);
      await time.advance(20);
      expect([await copies(), events("warning"), events("lost")]).toEqual([0, [], []]);
    },
  );

  test("waits for a slow member that hedging has skipped", async () => {
    const { lease, links, owners, wait, copies } = await setUp({ fanOut: "auto" });
    expect(await copies()).toBe(2);
    links[(await owners(KEY)).indexOf(undefined)]?.setDelay({ toMs: [150, 150], backMs: [150, 150] });
    await wait(lease.detach());
    expect(await copies()).toBe(3);
  });

  test("waits for a rival's passing vote to leave a member that hedging has skipped", async () => {
    const { lease, session, owners, wait } = await setUp({ fanOut: "auto" });
    const skipped = session((await owners(KEY)).indexOf(undefined));
    const vote = await skipped.acquire({ key: KEY, owner: "b".repeat(32), ttlMs: 300, proposal: 1n });
    expect(vote.kind).toBe("granted");
    await wait(lease.detach());
    expect(new Set(await owners(KEY)).size).toBe(1);
  });

  test("restores the lock on a member that has just lost its data", async () => {
    const { lease, memoryBackends, wait, copies } = await setUp();
    memoryBackends[2]?.restart("lost");
    await wait(lease.detach());
    expect(await copies()).toBe(3);
  });

  test.each(["hang", "kill"] as const)("needs only a majority: %s", async (fault) => {
    const { lease, links, lasting } = await setUp();
    links[2]?.[fault]();
    const detaching = lease.detach();
    expect(await lasting(detaching)).toBeLessThanOrEqual(fault === "hang" ? 2_001 : 1);
    expect(await detaching).toBeTypeOf("string");
  });

  test("leaves the lease with its holder if there is no quorum", async () => {
    const { lease, links, error, wait } = await setUp();
    for (const link of links) link.kill();
    expect((await error(lease.detach())).code).toBe("NO_QUORUM");
    for (const link of links) link.revive();
    expect(await wait(lease.release())).toBe("released");
  });

  test("doesn't bring back a lock that was force-released", async () => {
    const { lease, locker, error, wait, copies } = await setUp();
    await wait(locker.admin.forceRelease(KEY));
    expect([(await error(lease.detach())).code, await copies()]).toEqual(["LEASE_LOST", 0]);
  });

  test("loses to a release that comes before it has finished", async () => {
    const { lease, error, wait, copies } = await setUp();
    const [detaching, releasing] = [lease.detach(), lease.release()];
    expect([(await error(detaching)).code, await wait(releasing), await copies()]).toEqual([
      "LEASE_LOST",
      "released",
      0,
    ]);
  });

  test("says what to do with a lease that is renewed, or that has several keys", async () => {
    const { locker, error } = await setUp();
    const detach = (lease: unknown): Promise<string> => (lease as Lease).detach();
    for (const call of [
      () => locker.acquire("a").then(detach),
      () => locker.acquire("e", { ttlMs: TTL_MS }).then(detach),
      () => locker.withLock("b", { ttlMs: TTL_MS }, detach),
      () => locker.acquire(["c", "d"], { ttlMs: TTL_MS, keepAlive: false }).then(detach),
    ]) {
      const { code, message } = await error(call());
      expect([code, message]).toEqual(["INVALID_OPTION", expect.stringMatching(/keepAlive: false/)]);
    }
  });
});

describe("a lock that outlasts maxValidityMs", () => {
  const HOUR_MS = 3_600_000;

  async function onServers(durable: readonly number[], { n = 3, ttlMs = HOUR_MS } = {}) {
    const stage = createStage({ n, durable, inProcess: false });
    const client = stage.client();
    await stage.wait(client.locker.admin.bootstrap());
    const lease = await stage.wait(client.locker.acquire(KEY, { ttlMs, keepAlive: false }));
    return { ...client, ...stage, stage, lease };
  }

  test.for([[], [0]])(
    "is not detached unless a majority of the backends is durable (%j)",
    async (durable) => {
      const { lease, error, wait } = await onServers(durable);
      expect(await error(lease.detach())).toMatchObject({
        code: "INVALID_OPTION",
        option: "mayEndEarly",
        message: expect.stringMatching(/you still hold it.*b2, b3 could free it early/) as unknown,
      });
      expect(await wait(lease.release())).toBe("released");
    },
  );

  test("is detached there if its holder accepts an early end", async () => {
    const { lease, wait } = await onServers([]);
    expect(await wait(lease.detach({ mayEndEarly: true }))).toBeTypeOf("string");
  });

  test("is detached there once a quarantine would outlast what is left of it", async () => {
    const { lease, time, wait } = await onServers([], { ttlMs: 90_000 });
    await time.advance(31_000);
    expect(await wait(lease.detach())).toBeTypeOf("string");
  });

  test("is not detached if too few of the durable backends confirm it", async () => {
    const { lease, links, error, wait } = await onServers([0, 1]);
    links[1]?.hang();
    const { code, message } = await error(lease.detach());
    expect([code, message]).toEqual(["NO_QUORUM", expect.stringContaining("missing: b2")]);
    links[1]?.resume();
    expect(await wait(lease.detach())).toBeTypeOf("string");
  });

  test.for([{ mayEndEarly: "yes" }, { mayEndEarlier: true }, null])(
    "refuses the options %j",
    async (options) => {
      const { lease, error } = await onServers([0, 1]);
      expect((await error(lease.detach(options as never))).code).toBe("INVALID_OPTION");
      lease.assertHeld();
    },
  );

  test("once detached, survives a restart of every server, whichever were away at the time", async () => {
    const members = fc.subarray([0, 1, 2, 3, 4]);
    let detached = 0;
    const survives = async (durable: number[], away: number[]): Promise<void> => {
      const stage = createStage({ n: 5, durable, inProcess: false });
      await stage.wait(stage.client().locker.admin.bootstrap());
      const [{ locker, links }, rival] = [await startedClient(stage), await startedClient(stage)];
      for (const index of away.slice(0, 2)) links[index]?.kill();
      const lease = await stage.wait(locker.acquire(KEY, { ttlMs: HOUR_MS, keepAlive: false }));
      if ((await stage.wait(lease.detach().catch(() => undefined))) === undefined) return;

      detached++;
      for (const [index, backend] of stage.memoryBackends.entries()) {
        if (!durable.includes(index)) backend.restart("lost");
        await stage.wait(rival.locker.withLock("other", { waitMs: 100_000 }, () => stage.time.sleep(70_000)));
      }
      // A server that is out of reach can't refuse.
      for (const index of durable.filter((each) => !away.includes(each)).slice(0, 2))
        rival.links[index]?.kill();
      expect(await stage.wait(rival.locker.tryAcquire(KEY).catch(() => undefined))).toBeUndefined();
    };
    await fc.assert(fc.asyncProperty(members, members, survives), { numRuns: 40 });
    expect(detached).toBeGreaterThan(2);
  });
});

describe("releaseDetached", () => {
  test("frees the lock once, and never the next holder's", async () => {
    const { lease, locker, client, wait, copies } = await setUp();
    const text = await wait(lease.detach());
    expect(await wait(client().locker.releaseDetached(text))).toBe("released");
    await wait(locker.acquire(KEY));
    expect([await wait(client().locker.releaseDetached(text)), await copies()]).toEqual(["not-owner", 3]);
  });

  test("isn't delayed by a minority that hangs", async () => {
    const { lease, client, wait, lasting, copies } = await setUp();
    const worker = client();
    worker.links[0]?.hang();
    expect(await lasting(worker.locker.releaseDetached(await wait(lease.detach())))).toBeLessThan(10);
    expect(await copies()).toBe(1);
  });

  test('says "unknown" in an outage, and keeps trying', async () => {
    const { lease, client, time, wait, copies } = await setUp();
    const worker = client();
    for (const link of worker.links) link.kill();
    expect(await wait(worker.locker.releaseDetached(await wait(lease.detach())))).toBe("unknown");
    for (const link of worker.links) link.revive();
    await time.advance(5_000);
    expect(await copies()).toBe(0);
  });

  test("is finished by a drain, and refused after it", async () => {
    const { lease, client, wait, error } = await setUp();
    const [text, { locker }] = [await wait(lease.detach()), client()];
    const [outcome] = await wait(
      Promise.all([locker.releaseDetached(text), locker.close({ drainMs: 1_000 })]),
    );
    expect([outcome, (await error(locker.releaseDetached(text))).code]).toEqual(["released", "CLOSED"]);
  });

  test("rejects a damaged string without printing it", async () => {
    const { lease, locker, wait, error } = await setUp();
    const text = await wait(lease.detach());
    const flipped = `${text.slice(0, 30)}${text[30] === "A" ? "B" : "A"}${text.slice(31)}`;
    for (const damaged of ["", KEY, text.slice(0, -1), `"${text}"`, flipped, { text }, undefined]) {
      const failure = await error(locker.releaseDetached(damaged as string));
      expect(failure.code).toBe("INVALID_OPTION");
      expect(inspect(failure) + JSON.stringify(failure)).not.toContain(text.slice(4, 16));
    }
  });
});
