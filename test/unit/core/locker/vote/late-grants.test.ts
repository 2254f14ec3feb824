import { describe, expect, test } from "vitest";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import type { NetworkDelay } from "../../../../../src/testing/index.js";
import { createStage, startedClient, startedStage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";
import { heldBehind } from "../../../../support/held-lease.js";

const SLOW: NetworkDelay = { toMs: [300, 300], backMs: [5, 5] };
const QUICK: NetworkDelay = { toMs: [5, 5], backMs: [5, 5] };

describe("a lock that an extension has recreated", () => {
  test("is released where the acquire had failed, even if that failure arrives later", async () => {
    const { stage, locker, links } = await startedStage();
    const [link] = links;
    link?.setDelay({ toMs: [20, 20], backMs: [300, 300] });
    link?.refuse(new BackendError("BACKEND_BUSY", { backend: "b1", detail: "it is still loading its data" }));
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000, keepAlive: false }));
    await stage.time.advance(30);
    link?.refuse(undefined);
    link?.setDelay(QUICK);
    await stage.wait(lease.extend());
    await stage.time.advance(40);
    expect((await stage.owners("key"))[0]).toBeDefined();
    await stage.time.advance(400);
    expect(await stage.wait(lease.release())).toBe("released");
    await stage.time.advance(20);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });
});

describe("a late grant", () => {
  /** Two backends hang, and the request to the first is in flight for longer than the attempt. */
  async function lostAttempt() {
    const { stage, locker, links } = await startedStage();
    for (const link of links.slice(1)) link.hang();
    links[0]?.setDelay({ toMs: [600, 600], backMs: [5, 5] });
    const abort = new AbortController();
    void stage.time.sleep(200).then(() => abort.abort());
    const trying = locker
      .acquire("key", { ttlMs: 1_000, keepAlive: false, signal: abort.signal })
      .catch(() => ({ acquired: false }));
    await stage.time.advance(1);
    return { stage, links, trying };
  }

  /** A lease on two backends, while the request to the first backend is still in flight. */
  async function slowGrant() {
    const { stage, locker, links } = await startedStage();
    links[0]?.setDelay(SLOW);
    const acquiring = locker.acquire("key", { ttlMs: 10_000, keepAlive: false });
    await stage.time.advance(1);
    links[0]?.setDelay(QUICK);
    const lease = await stage.wait(acquiring);
    return { stage, lease };
  }

  test("to a lost attempt is released, even if the release overtook the acquire", async () => {
    const { stage, links, trying } = await lostAttempt();
    links[0]?.setDelay(QUICK);
    expect(await stage.wait(trying)).toMatchObject({ acquired: false });
    await stage.time.advance(402);
    expect((await stage.owners("key"))[0]).toBeDefined();
    await stage.time.advance(20);
    expect((await stage.owners("key"))[0]).toBeUndefined();
  });

  test("is released if the release that overtook it was a retry, whose denial the attempt never sees", async () => {
    const { stage, links, trying } = await lostAttempt();
    links[0]?.setDelay(QUICK);
    links[0]?.refuse(new BackendError("BACKEND_UNRESPONSIVE", { backend: "b1", detail: "it was not sent" }));
    expect(await stage.wait(trying)).toMatchObject({ acquired: false });
    await stage.time.advance(20);
    links[0]?.refuse(undefined);
    await stage.time.advance(382);
    expect((await stage.owners("key"))[0]).toBeDefined();
    await stage.time.advance(20);
    expect((await stage.owners("key"))[0]).toBeUndefined();
  });

  test("is released if its reply is lost, and its connection is abandoned after the release", async () => {
    const { stage, links, trying } = await lostAttempt();
    links[0]?.setDelay(QUICK);
    expect(await stage.wait(trying)).toMatchObject({ acquired: false });
    await stage.time.advance(100);
    links[0]?.loseReplies(1);
    await stage.time.advance(320);
    expect((await stage.owners("key"))[0]).toBeDefined();
    links[0]?.loseReplies(0);
    links[0]?.kill();
    links[0]?.revive();
    await stage.time.advance(200);
    expect((await stage.owners("key"))[0]).toBeUndefined();
  });

  test("is released if it arrives before the denial of the release that overtook it", async () => {
    const { stage, links, trying } = await lostAttempt();
    links[0]?.setDelay({ toMs: [5, 5], backMs: [500, 500] });
    expect(await stage.wait(trying)).toMatchObject({ acquired: false });
    await stage.time.advance(200);
    links[0]?.setDelay(QUICK);
    await stage.time.advance(250);
    expect((await stage.owners("key"))[0]).toBeDefined();
    await stage.time.advance(100);
    expect((await stage.owners("key"))[0]).toBeUndefined();
  });

  test("is released if an extension had created the lock first, although the first release found a lock", async () => {
    const { stage, lease } = await slowGrant();
    await stage.wait(lease.extend());
    await stage.time.advance(40);
    expect((await stage.owners("key"))[0]).toBeDefined();
    expect(await stage.wait(lease.release())).toBe("released");
    await stage.time.advance(10);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
    await stage.time.advance(400);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("costs no second release if the lease's own has found the lock", async () => {
    const { stage, locker, links } = await startedStage();
    links[0]?.setDelay(SLOW);
    const before = Number(links[0]?.calls.release);
    await stage.wait(locker.withLock("key", () => stage.time.sleep(10)));
    await stage.time.advance(2_000);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
    expect(Number(links[0]?.calls.release) - before).toBe(1);
  });

  test("to a lease that was lost but not released keeps its lock", async () => {
    const { stage, lease } = await slowGrant();
    await stage.wait(lease.extend());
    await stage.time.advance(40);
    heldBehind(lease).lose("expired");
    await stage.time.advance(1_000);
    expect(await stage.owners("key")).not.toContain(undefined);
  });

  test("to an abandoned lease keeps its lock", async () => {
    const { stage, lease } = await slowGrant();
    await stage.wait(lease.extend());
    await stage.time.advance(40);
    heldBehind(lease).abandon();
    await stage.time.advance(1_000);
    expect(await stage.owners("key")).not.toContain(undefined);
  });

  test("that follows a forced release is cleared by another one", async () => {
    const { stage, lease } = await slowGrant();
    const { admin } = stage.client().locker;
    await stage.wait(admin.forceRelease("key"));
    expect((await stage.error(lease.extend())).code).toBe("LEASE_LOST");
    await stage.time.advance(1_000);
    expect(await stage.owners("key")).toEqual([expect.any(String), undefined, undefined]);

    await stage.wait(admin.forceRelease("key"));
    await stage.time.advance(5_000);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("is released after the connection broke, when the backend is back", async () => {
    const { stage, locker, links } = await startedStage();
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [100, 100] });
    const trying = tryWithDetails(locker, "key", { ttlMs: 10_000, keepAlive: false });
    await stage.time.advance(50);
    for (const link of links) link.kill();
    expect(await stage.wait(trying)).toMatchObject({ acquired: false });
    expect((await stage.owners("key")).filter((owner) => owner !== undefined)).toHaveLength(3);
    for (const link of links) {
      link.revive();
      link.setDelay(QUICK);
    }
    await stage.time.advance(1_500);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });
});

describe("an acquire that a busy server executes after its connection is gone", () => {
  /** The next acquire on the first backend fails after 10 ms, and is executed `lateMs` after that. */
  async function busyServer(
    n: number,
    code: "BACKEND_TIMEOUT" | "BACKEND_DISCONNECTED",
    lateMs: number,
    maxValidityMs = 60_000,
  ) {
    const stage = createStage({ n });
    const server = stage.memoryBackends[0] ?? expect.fail("no backend");
    const open = server.open.bind(server);
    let isBusy = false;

    server.open = (deployment) => {
      const store = open(deployment);
      const fast = store.fast ?? expect.fail("no fast path");
      const acquire = fast.acquire.bind(fast);
      fast.acquire = async (...request) => {
        if (!isBusy) return acquire(...request);
        isBusy = false;
        await stage.time.sleep(10);
        void stage.time.sleep(lateMs).then(() => acquire(...request));
        throw new BackendError(code, { backend: server.name, detail: "no response" });
      };
      return store;
    };
    const { locker, links } = await startedClient(stage, { ttlMs: 30_000, maxValidityMs });
    isBusy = true;
    return { stage, locker, links };
  }

  test("is released long before its TTL is over", async () => {
    for (const code of ["BACKEND_TIMEOUT", "BACKEND_DISCONNECTED"] as const) {
      for (const lateMs of [100, 700, 3_000]) {
        const { stage, locker } = await busyServer(1, code, lateMs);
        const aborting = new AbortController();
        const acquiring = locker.acquire("key", { signal: aborting.signal });
        await stage.time.advance(5);
        aborting.abort();
        await stage.error(acquiring);

        await stage.time.advance(lateMs + 20);
        expect(await stage.owners("key")).not.toEqual([undefined]);
        await stage.time.advance(1.5 * lateMs);
        expect(await stage.owners("key"), `${code}, ${lateMs} ms late`).toEqual([undefined]);
      }
    }
  });

  test("is released if a resent acquire has won, and its lease is already over", async () => {
    const { stage, locker } = await busyServer(1, "BACKEND_TIMEOUT", 100);
    await stage.wait(locker.withLock("key", () => undefined));
    await stage.time.advance(120);
    expect(await stage.owners("key")).not.toEqual([undefined]);
    await stage.time.advance(200);
    expect(await stage.owners("key")).toEqual([undefined]);
  });

  test("keeps the long lock of a lease that was lost but not released", async () => {
    const { stage, locker, links } = await busyServer(1, "BACKEND_DISCONNECTED", 100, 2_000);
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 3_600_000, keepAlive: false }));
    await stage.time.advance(200);
    links[0]?.kill();
    await stage.time.advance(3_000);
    expect(lease.signal.aborted).toBe(true);
    links[0]?.revive();
    await stage.time.advance(5_000);
    expect(await stage.owners("key")).not.toEqual([undefined]);
  });

  test("keeps its lock while the lease is held", async () => {
    const { stage, locker } = await busyServer(3, "BACKEND_TIMEOUT", 100);
    await stage.wait(locker.acquire("key"));
    await stage.time.advance(200);
    // A renewal would soon restore the lock, so look often.
    for (let ms = 200; ms < 5_000; ms += 20) {
      expect(await stage.owners("key"), `after ${ms} ms`).not.toContain(undefined);
      await stage.time.advance(20);
    }
  });
});

describe("a late extension", () => {
  test("that recreated the lock after its release is released again", async () => {
    const { stage, locker, links } = await startedStage();
    // This backend grants, but its reply is lost. It has never confirmed the lease, so the lock may be
    // recreated there.
    links[0]?.loseReplies(1);
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000, keepAlive: false }));
    links[0]?.loseReplies(0);
    links[0]?.setDelay(SLOW);
    await stage.wait(lease.extend());
    links[0]?.setDelay(QUICK);
    expect(await stage.wait(lease.release())).toBe("released");
    await stage.time.advance(100);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
    await stage.time.advance(400);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("that recreated the long lock of a lost lease keeps it until the lease is released", async () => {
    const { stage, locker, links } = await startedStage({ ttlMs: 1_000, maxValidityMs: 2_000 });
    // The acquire never reaches this backend, so an extension may create the lock there.
    links[0]?.setDelay({ toMs: [1e9, 1e9], backMs: [1, 1] });
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 3_600_000, keepAlive: false }));
    links[0]?.setDelay({ toMs: [5, 5], backMs: [150, 150] });
    await stage.wait(lease.extend());
    heldBehind(lease).lose("expired");
    await stage.time.advance(160);
    links[0]?.setDelay(QUICK);
    await stage.time.advance(1_000);
    expect(await stage.owners("key")).not.toContain(undefined);

    await stage.wait(lease.release());
    await stage.time.advance(20);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("does not recreate the lock after the release", async () => {
    const { stage, locker, links } = await startedStage();
    const [link] = links;
    // Its request is lost.
    link?.setDelay({ toMs: [1e9, 1e9], backMs: [1, 1] });
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000, keepAlive: false }));
    for (const arrivesMs of [300, 320]) {
      link?.setDelay({ toMs: [arrivesMs, arrivesMs], backMs: [1, 1] });
      await stage.wait(lease.extend());
    }
    link?.setDelay({ toMs: [1, 1], backMs: [1, 1] });
    expect(await stage.wait(lease.release())).toBe("released");
    for (let ms = 0; ms < 500; ms++) {
      await stage.time.advance(1);
      expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
    }
  });

  test("delays the release, so that it cannot bring back the released lock", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    const before = links.map(({ calls }) => calls.release);
    for (const link of links) link.setDelay({ toMs: [50, 50], backMs: [5, 5] });
    const extending = lease.extend();
    extending.catch(() => undefined);
    await stage.time.advance(1);
    for (const link of links) link.setDelay(QUICK);
    const releasing = lease.release();
    await stage.time.advance(40);
    expect(links.map(({ calls }) => calls.release)).toEqual(before);
    expect(await stage.wait(releasing)).toBe("released");
    // The extension to the third backend is only answered after the release, which is therefore repeated.
    expect(links.map(({ calls }, i) => calls.release - (before[i] ?? 0)).sort((a, b) => a - b)).toEqual([
      1, 1, 2,
    ]);
    expect(await stage.wait(extending)).toBe(0);
    await stage.time.advance(100);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("delays the release by at most one deadline", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    for (const link of links) link.hang();
    lease.extend().catch(() => undefined);
    expect(await stage.lasting(lease.release())).toBeLessThanOrEqual(701);
  });
});

test("a held key is reported as held again once a stall is over", async () => {
  const stage = createStage();
  const holder = await startedClient(stage);
  const { locker, links } = await startedClient(stage, { ttlMs: 10_000 });
  await stage.wait(holder.locker.acquire("key", { keepAlive: true }));

  const tries: Promise<unknown>[] = [];
  for (let ms = 0; ms < 8_000; ms += 50) {
    const toMs = Math.max(40, 3_000 - ms);
    for (const link of links) link.setDelay({ toMs: [toMs, toMs], backMs: [40, 40] });
    tries.push(locker.tryAcquire("key").catch((error: Error) => error.message));
    await stage.time.advance(50);
  }
  expect(new Set(await stage.wait(Promise.all(tries)))).toEqual(new Set([undefined]));
});

test("a grant that arrives while the locker is closing is released", async () => {
  const { stage, locker, links } = await startedStage();
  const controller = new AbortController();
  for (const link of links) link.setDelay({ toMs: [500, 500], backMs: [1, 1] });
  const acquiring = locker.acquire("key", { ttlMs: 10_000, keepAlive: false, signal: controller.signal });
  await stage.time.advance(10);
  for (const link of links) link.setDelay(QUICK);
  controller.abort();
  await stage.error(acquiring);

  await stage.wait(locker.close());
  expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
});

test("the locks of an aborted call don't pass for a holder's", async () => {
  const { stage, locker, links } = await startedStage();
  const abort = new AbortController();
  for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [200, 200] });
  const aborted = locker.acquire("key", { signal: abort.signal }).catch(() => undefined);
  await stage.time.advance(5);

  for (const link of links) link.setDelay(SLOW);
  abort.abort();
  await stage.time.advance(1);
  for (const link of links) link.setDelay(QUICK);
  expect(await stage.wait(locker.tryAcquire("key"))).toBeDefined();
  await stage.wait(aborted);
});

test.each([30, 100, 1_000])(
  "a held key is reported as held beside calls that are aborted after %i ms",
  async (abortMs) => {
    const stage = createStage();
    const holder = await startedClient(stage);
    const { locker, links } = await startedClient(stage, { ttlMs: 10_000 });
    await stage.wait(holder.locker.acquire("key", { keepAlive: true }));
    for (const link of links) link.setDelay({ toMs: [34, 36], backMs: [34, 36] });

    const tries: Promise<number>[] = [];
    for (let ms = 0; ms < 4_000; ms += 25) {
      const abort = new AbortController();
      void stage.time.sleep(abortMs).then(() => abort.abort());
      locker.acquire("key", { signal: abort.signal }).catch(() => undefined);
      const calledAt = stage.time.trueMs();
      if (ms % 200 === 0) tries.push(locker.tryAcquire("key").then(() => stage.time.trueMs() - calledAt));
      await stage.time.advance(25);
    }
    // A try may need a second round trip, after an aborted attempt has given its votes back.
    expect(Math.max(...(await stage.wait(Promise.all(tries))))).toBeLessThan(600);
  },
);
