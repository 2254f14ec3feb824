/** Clients that users pass, and clusters. */
import { once } from "node:events";
import { connect } from "node:net";
import dns from "node:dns";
import { expect, vi } from "vitest";
import { KVClient } from "etcd3";
import { etcd } from "../../../../src/backends/etcd.js";
import { acquire, ALICE, BOB, eventually, expectFault, grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { adaptersClient, keysOf, leasesOf, test, TTL_MS } from "./kit.js";

const MORE = { ttlMs: TTL_MS };
const SHORT = { ttlMs: 5_000, maxValidityMs: 6_000, clockSkewMs: 500, waitMs: 20_000 };

await describeWithServer("etcd-3.5", "a client of the user's own", () => {
  test("a stock client works beside the backend, and is neither closed nor changed", async ({
    server,
    client,
    locker,
  }) => {
    const running = await server("etcd-3.5");
    const own = client(running);
    const before = JSON.stringify(Reflect.get(own, "options"));
    await own.put("theirs").value("before");
    const [first, second] = [0, 1].map(() => locker({ ...SHORT, backends: [etcd(own)] }));
    const [lease] = await Promise.all([
      first?.acquire("k"),
      ...Array.from({ length: 50 }, (_, i) => own.put(`theirs/${i}`).value(String(i))),
    ]);
    await lease?.release();
    await first?.close();
    const again = await second?.acquire("k");
    expect(again?.token).toBeGreaterThan(lease?.token ?? 0n);
    await again?.release();
    await second?.close();
    expect(await own.get("theirs").string()).toBe("before");
    expect((await own.getAll().prefix("theirs/").keys()).length).toBe(50);
    expect(JSON.stringify(Reflect.get(own, "options"))).toBe(before);
  });

  test("all lockers share one connection, which is closed with the last of them", async ({
    server,
    proxyTo,
    client,
    session,
  }) => {
    const proxy = await proxyTo(await server("etcd-3.5"));
    const own = client(proxy);
    const sessions = [0, 1].map(() => session(etcd(own)));
    for (const each of sessions) await putInService(each);
    const before = proxy.connections;
    for (const each of sessions) await each.status();
    expect(proxy.connections).toBe(before);
    await sessions[0]?.close();
    await grant(sessions[1] ?? never(), "k", MORE);
    await sessions[1]?.close();
    await eventually("closed", async () => proxy.connections === 0);
  });

  test("closing ends the socket of a hung dial, but not one that the application opened meanwhile", async ({
    server,
    proxyTo,
    client,
    session,
    after,
  }) => {
    const proxy = await proxyTo(await server("etcd-3.5"));
    proxy.cut();
    const opened = session(etcd(client(proxy)));
    const asked = opened.status().catch(() => undefined);
    await eventually("the dial", async () => proxy.dials > 0);
    const theirs = connect(proxy.port, "127.0.0.1");
    after(() => theirs.destroy());
    await once(theirs, "connect");

    await Promise.all([opened.close(), asked]);
    expect(theirs.destroyed).toBe(false);
    proxy.heal();
    await eventually("only the application's is left", async () => proxy.connections === 1);
  });

  test("while a lookup hangs, further dials wait for it, and don't go on if they were closed", async ({
    server,
    client,
    session,
    after,
  }) => {
    const hosts = `http://localhost:${(await server("etcd-3.5")).port}`;
    // gRPC's own lookups don't use this function.
    const lookup = vi.spyOn(dns, "lookup").mockReturnValue();
    after(() => lookup.mockRestore());
    const dial = (dialTimeout: number) => {
      const opened = session(etcd(client([], { hosts, dialTimeout })));
      opened.connectivity?.connect();
      return opened;
    };
    const first = dial(60_001);
    await eventually("the first is connected", () => first.status());

    const second = dial(60_002);
    await dial(60_003).close();
    await new Promise(setImmediate);
    expect(adaptersClient(), "no duplicate yet").not.toHaveProperty("options.grpcOptions");

    process.nextTick(lookup.mock.lastCall?.at(-1) as never, null, [{ address: "127.0.0.1", family: 4 }]);
    await eventually("the second is connected", () => second.status());
    expect(adaptersClient()).toHaveProperty("options.dialTimeout", 60_002);
  });

  test("a dial fails if its connection is gone by the time of its first reply", async ({
    client,
    session,
    after,
  }) => {
    const range = vi.spyOn(KVClient.prototype, "range").mockResolvedValue({} as never);
    after(() => range.mockRestore());
    await expectFault(
      session(etcd(client({ port: 1 }))).status(),
      "BACKEND_NOT_CONNECTED",
      /the server closed the connection/,
    );
  });

  test("many counters share one lease, and so do locks that are taken together", async ({
    server,
    inService,
  }) => {
    const running = await server("etcd-3.5");
    const session = await inService(running);
    await Promise.all(Array.from({ length: 100 }, (_, i) => grant(session, `k${i}`, MORE)));
    // One for the counters, one for the first lock, and one for the other locks.
    expect(await leasesOf(running)).toBe(3);
    await Promise.all(Array.from({ length: 99 }, (_, i) => session.release(`k${i}`, ALICE)));
    expect(await keysOf(running, "ql/l/")).toEqual(["ql/l/k99"]);
    expect((await keysOf(running, "ql/f/")).length).toBe(100);
  });

  test("repeated attempts at a held key make no leases", async ({ server, inService }) => {
    const running = await server("etcd-3.5");
    const session = await inService(running);
    await grant(session, "k", MORE);
    expect((await acquire(session, "k", { ...MORE, owner: BOB })).kind).toBe("held");
    const before = await leasesOf(running);
    for (let i = 0; i < 20; i++) {
      expect((await acquire(session, "k", { ...MORE, owner: BOB })).kind).toBe("held");
    }
    expect(await leasesOf(running)).toBe(before);
    await session.release("k", ALICE);
    await grant(session, "k", { ...MORE, owner: BOB });
  });
});

function never(): never {
  throw new Error("no session");
}
