/** The wait queue on etcd: the order of turns, and what a dead waiter or a broken watch costs. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, vi } from "vitest";
import type { Locker } from "../../../../src/core/api/locker.js";
import { RESERVATION_MS } from "../../../../src/core/protocol/key-queue.js";
import { etcd } from "../../../../src/backends/etcd.js";
import { TICKET_LEASE_MS } from "../../../../src/backends/etcd/ticket-lease.js";
import { ALICE, BOB, eventually, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startEtcd } from "../../../support/servers/start-etcd.js";
import { startTcpProxy } from "../../../support/servers/tcp-proxy.js";
import { freshPlace } from "../every/store.js";
import { adaptersClient, keysOf, test as etcdTest } from "./kit.js";

/** A poll, the reservations of the tickets ahead, and some slack for a busy machine. */
const FEW_SECONDS_MS = 5_000;

let server: RunningServer;

const test = etcdTest.extend("world", async ({ locker, client }) => {
  const prefix = freshPlace();
  const admin = client(server);
  const tickets = (): Promise<readonly string[]> => keysOf(server, `${prefix}/w/`);

  async function host(via: { readonly port: number } = server): Promise<Locker> {
    const made = locker({ backends: [etcd(client(via), { prefix })], ttlMs: 10_000, waitMs: 30_000 });
    await made.withLock("warm-up", () => undefined);
    return made;
  }
  /** Resolves when the call has its ticket. */
  async function lineUp<T>(call: () => Promise<T>): Promise<{ readonly done: Promise<T> }> {
    const before = (await tickets()).length;
    const done = call();
    await eventually("it has a ticket", async () => (await tickets()).length > before);
    return { done };
  }
  /** Tickets for "k" that come before all others, and never expire. */
  async function addDeadWaiters(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await admin.put(`${prefix}/w/k/${"1".padStart(20, "0")}-${i}`).value("");
  }
  return { prefix, admin, tickets, host, lineUp, addDeadWaiters };
});

await describeWithServer("etcd-3.5", "waiters on etcd", () => {
  beforeAll(async () => void (server = await startEtcd("etcd-3.5")));
  afterAll(() => server.stop());

  test("are served in the order of their arrival, also if one of them leaves", async ({ world }) => {
    const lease = await (await world.host()).acquire("k");
    const served: number[] = [];
    const impatient = new AbortController();
    const calls = [];
    for (let i = 0; i < 7; i++) {
      const host = await world.host();
      const signal = i === 2 ? impatient.signal : undefined;
      calls.push(
        await world.lineUp(() => host.withLock("k", { signal }, () => served.push(i)).catch(() => 0)),
      );
    }

    impatient.abort();
    await eventually("its ticket is gone", async () => (await world.tickets()).length === 6);
    await lease.release();
    await Promise.all(calls.map(({ done }) => done));
    expect(served).toEqual([0, 1, 3, 4, 5, 6]);
    expect(await world.tickets()).toEqual([]);
  });

  test("keep a host that has just released from taking the key again during their reservation", async ({
    world,
  }) => {
    const busy = await world.host();
    const lease = await busy.acquire("k");
    // A live one would have to be quicker than the reservation, which no server can promise.
    await world.addDeadWaiters(1);

    const releasingAtMs = performance.now();
    await lease.release();
    const grantedAtMs = await busy.withLock("k", () => performance.now());
    expect(grantedAtMs - releasingAtMs).toBeGreaterThanOrEqual(RESERVATION_MS);
  });

  test("leave the key to the first one, even if it is far away", async ({ world, after }) => {
    const proxy = await startTcpProxy({ targetPort: server.port });
    after(() => proxy.close());
    const [holder, far, near] = [await world.host(), await world.host(proxy), await world.host()];
    const lease = await holder.acquire("k");
    const first = await world.lineUp(() => far.withLock("k", ({ token }) => token));
    const second = await world.lineUp(() => near.withLock("k", ({ token }) => token));

    proxy.delayMs = 40;
    await lease.release();
    expect(await first.done).toBeLessThan(await second.done);
  });

  test("for one key aren't counted for a key that is its prefix", async ({ world }) => {
    const [holder, waiter] = [await world.host(), await world.host()];
    const leases = await Promise.all(["a", "a/b", "a%2Fb"].map((key) => holder.acquire(key)));
    const { done } = await world.lineUp(() => waiter.withLock("a/b", () => undefined));

    const reports = await Promise.all(leases.map(({ key }) => holder.admin.inspect(key)));
    expect(reports.map(({ waiters }) => waiters ?? 0)).toEqual([0, 1, 0]);
    await Promise.all([done, ...leases.map((lease) => lease.release())]);
  });

  test.for([1, 40])(
    "pass %i dead ones within a few seconds, and delete their tickets",
    async (dead, { world }) => {
      const [holder, waiter] = [await world.host(), await world.host()];
      const lease = await holder.acquire("k");
      await world.addDeadWaiters(dead);
      const { done } = await world.lineUp(() => waiter.withLock("k", () => performance.now()));

      await lease.release();
      const releasedAtMs = performance.now();
      expect((await done) - releasedAtMs).toBeLessThan(FEW_SECONDS_MS);
      expect(await world.tickets()).toEqual([]);
    },
  );

  test("that are dead don't make a call without a wait skip its job", async ({ world }) => {
    await (await world.host()).withLock("k", () => world.addDeadWaiters(3));
    expect(await (await world.host()).tryWithLock("k", () => "ran")).toEqual({ result: "ran" });
  });

  test("watch again after a broken connection and a compaction", async ({ world, after }) => {
    const proxy = await startTcpProxy({ targetPort: server.port });
    after(() => proxy.close());
    const [holder, waiter] = [await world.host(), await world.host(proxy)];
    const lease = await holder.acquire("k");
    const { done } = await world.lineUp(() => waiter.withLock("k", () => "ran"));

    proxy.cut();
    const { header } = await world.admin.put(`${world.prefix}/other`).value("");
    await world.admin.kv.compact({ revision: header.revision, physical: true });
    await eventually("it watches", async () => (await metric("etcd_debugging_mvcc_watcher_total")) === 1);
    const before = await metric('grpc_server_started_total{grpc_method="Watch"');
    proxy.drop();
    proxy.heal();
    await eventually("it watches again", async () => {
      return (await metric('grpc_server_started_total{grpc_method="Watch"')) > before;
    });

    await lease.release();
    expect(await done).toBe("ran");
    await eventually(
      "no watch is left",
      async () => (await metric("etcd_debugging_mvcc_watcher_total")) === 0,
    );
  });

  test("still get tickets and turns if watches are refused", async ({ world }) => {
    const lease = await (await world.host()).acquire("k");
    const served: number[] = [];
    const calls = [];
    for (let i = 0; i < 2; i++) {
      const host = await world.host();
      vi.spyOn(adaptersClient().watchClient, "watch").mockRejectedValue(new Error("permission denied"));
      calls.push(await world.lineUp(() => host.withLock("k", () => served.push(i))));
    }
    await lease.release();
    await Promise.all(calls.map(({ done }) => done));
    expect(served.toSorted()).toEqual([0, 1]);
  });

  test("on many keys share one stream", async ({ world }) => {
    const [holder, waiter] = [await world.host(), await world.host()];
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    const leases = await Promise.all(keys.map((key) => holder.acquire(key)));
    const calls = keys.map((key) => waiter.withLock(key, () => undefined));

    await eventually("all watch", async () => (await metric("etcd_debugging_mvcc_watcher_total")) === 20);
    expect(await metric("etcd_debugging_mvcc_watch_stream_total")).toBe(1);
    await leases[0]?.release();
    await eventually("one has left", async () => (await metric("etcd_debugging_mvcc_watcher_total")) === 19);
    await Promise.all([...calls, ...leases.map((lease) => lease.release())]);
  });

  test("look up the holder's etcd lease at most once for all their glances and lost attempts", async ({
    inService,
  }) => {
    const session = await inService(server);
    await grant(session, "k", { ttlMs: 9_000 });
    const lookups = (): Promise<number> => metric('grpc_server_started_total{grpc_method="LeaseTimeToLive"');

    const before = await lookups();
    for (let i = 0; i < 5; i++) {
      const { lock } = await session.inspect("k", { hasGivenUp: () => false, ignoresExpiry: true });
      expect(lock?.owner).toBe(ALICE);
      expect(await session.release("k", BOB)).toBe("not-owner");
    }
    expect((await lookups()) - before).toBeLessThanOrEqual(1);
  });

  test("don't look up an etcd lease that they have granted", async ({ inService }) => {
    const session = await inService(server);
    const token = await grant(session, "own", { ttlMs: 15_000 });
    const lookups = (): Promise<number> => metric('grpc_server_started_total{grpc_method="LeaseTimeToLive"');

    const before = await lookups();
    await session.extend({ key: "own", owner: ALICE, token, ttlMs: 18_000, mayHeal: false });
    expect(await lookups()).toBe(before);
  });

  test("write nothing while they wait, for longer than their etcd lease", async ({ world }) => {
    const [holder, waiter] = [await world.host(), await world.host()];
    const lease = await holder.acquire("k", { keepAlive: true });
    const { done } = await world.lineUp(() => waiter.withLock("k", () => undefined));
    const revisions = async (): Promise<readonly string[]> =>
      (await world.admin.getAll().prefix(`${world.prefix}/w/`).exec()).kvs.map((kv) => kv.mod_revision);

    const before = await revisions();
    // Only time can show that nothing expires.
    await sleep(TICKET_LEASE_MS + 1_000);
    expect(await revisions()).toEqual(before);
    await Promise.all([lease.release(), done]);
  });
});

async function metric(name: string): Promise<number> {
  const lines = (await (await fetch(`http://127.0.0.1:${server.port}/metrics`)).text()).split("\n");
  return Number(
    lines
      .find((line) => line.startsWith(name))
      ?.split(" ")
      .at(-1),
  );
}
