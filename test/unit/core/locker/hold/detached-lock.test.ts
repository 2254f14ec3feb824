/** Handing a lock to another process. */
import { inspect } from "node:util";
import { describe, expect, test } from "vitest";
import type { Lease } from "../../../../../src/index.js";
import { BOB } from "../../../../tools/kit.js";
import { startedStage, type ClientOptions } from "../stage.js";

const TTL_MS = 20_000;
const KEY = "order 42\n☕";

async function setUp(options: ClientOptions = {}, ttlMs = TTL_MS) {
  const holder = await startedStage(options);
  const { stage, locker } = holder;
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
    const vote = await skipped.acquire({ key: KEY, owner: BOB, ttlMs: 300, proposal: 1n });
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
