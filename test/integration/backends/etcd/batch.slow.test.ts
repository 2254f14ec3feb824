/** Batches of transactions. Each transaction has the result that it would have alone. */
import type { Etcd3, IOptions } from "etcd3";
import { expect } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import type { AcquireReply, BackendSession } from "../../../../src/core/store/backend.js";
import { acquire, ALICE, BOB, expectFault, putInService } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { adaptersClient, test as etcdTest, TTL_MS } from "./kit.js";

interface Sent {
  /** Transactions that only read, and others. */
  reads: number;
  writes: number;
  /** Operations in the largest. */
  largest: number;
  refused: number;
}

interface Watched {
  readonly session: BackendSession;
  readonly client: Etcd3;
  readonly sent: Sent;
}

const AT_ONCE = 100;

const test = etcdTest.extend<{
  watched: (server: RunningServer, options?: Partial<IOptions>) => Promise<Watched>;
}>({
  watched: async ({ client, session }, use) => {
    await use(async (server, options) => {
      const opened = session(etcd(client(server, options)));
      await putInService(opened);
      const own = adaptersClient();
      const sent = { reads: 0, writes: 0, largest: 0, refused: 0 };
      const txn = own.kv.txn.bind(own.kv);
      own.kv.txn = (...args: Parameters<typeof txn>) => {
        const success = args[0].success ?? [];
        if (success.every((each) => "request_range" in each)) sent.reads++;
        else sent.writes++;
        sent.largest = Math.max(sent.largest, success.length);
        return txn(...args).catch((error: unknown) => {
          sent.refused++;
          throw error;
        });
      };
      return { session: opened, client: own, sent };
    });
  },
});

function ask(session: BackendSession, key: string, owner = ALICE): Promise<AcquireReply> {
  return acquire(session, key, { owner, ttlMs: TTL_MS });
}

await describeWithServers(["etcd-3.5", "etcd-3.4"], "transactions of one turn", (name) => {
  test("are sent in a few batches of bounded size, and each gets its own answer", async ({
    server,
    watched,
  }) => {
    const { session, sent } = await watched(await server(name));
    const keys = Array.from({ length: AT_ONCE }, (_, i) => `k${i}`);
    const granted = await Promise.all(keys.map((key) => ask(session, key)));
    expect(new Set(granted.map(({ kind }) => kind))).toEqual(new Set(["granted"]));
    expect(sent.reads).toBe(Math.ceil(AT_ONCE / 40));
    expect(sent.writes).toBeLessThan(AT_ONCE / 2);
    expect(sent.largest).toBeLessThanOrEqual(122);
    const mixed = await Promise.all([
      ...keys.slice(0, 10).map((key) => session.release(key, ALICE)),
      ...keys.slice(10, 20).map((key) => session.release(key, BOB)),
      ...keys.slice(20, 30).map(async (key) => (await ask(session, key, BOB)).kind),
      ...keys.slice(0, 10).map(async (key) => (await ask(session, `new:${key}`)).kind),
    ]);
    const ten = (word: string): string[] => Array.from({ length: 10 }, () => word);
    expect(mixed).toEqual([...ten("released"), ...ten("not-owner"), ...ten("held"), ...ten("granted")]);
    expect((await session.inspect("k0")).lock).toBeUndefined();
    expect((await session.inspect("k10")).lock?.owner).toBe(ALICE);
  });

  test("fail alone where a foreign value or a missing permission affects one of them", async ({
    server,
    watched,
  }) => {
    const { session, client } = await watched(await server(name));
    await acquire(session, "mine", { ttlMs: 2 * TTL_MS });
    await client.put("ql/l/foreign").value("hello");
    await client.put("ql/f/counter").value("many");
    const { txn } = client.kv;
    let together = 0;
    const poisonous = String(Array.from(Buffer.from("ql/l/poison")));
    client.kv.txn = (...args: Parameters<typeof txn>) => {
      // As an etcd answers whose role may not write some keys: none of it is done.
      if (JSON.stringify(args[0]).includes(poisonous) && isWrite(args[0])) {
        if (JSON.stringify(args[0]).includes('"request_txn"')) together++;
        return Promise.reject(new Error("etcdserver: permission denied"));
      }
      return Reflect.apply(txn, client.kv, args) as ReturnType<typeof txn>;
    };
    const others = Array.from({ length: 40 }, (_, i) => ask(session, `k${i}`));
    const [foreign, counter] = ["foreign", "counter"].map((key) => ask(session, key));
    const poisons = Array.from({ length: 20 }, (_, i) => ask(session, `poison${i}`));
    const more = Array.from({ length: 40 }, (_, i) => ask(session, `more${i}`));
    const released = session.release("mine", ALICE);
    await Promise.all([
      expectFault(foreign as Promise<unknown>, "BACKEND_WRONG_TYPE"),
      expectFault(counter as Promise<unknown>, "BACKEND_WRONG_TYPE"),
      ...poisons.map((each) => expectFault(each, "BACKEND_NO_PERMISSION")),
    ]);
    const kinds = (await Promise.all([...others, ...more])).map(({ kind }) => kind);
    expect(new Set([...kinds, await released])).toEqual(new Set(["granted", "released"]));
    // On a busy machine each may have travelled alone.
    for (let tries = 0; together === 0 && tries < 20; tries++) {
      await Promise.allSettled(Array.from({ length: 20 }, (_, i) => ask(session, `poison${tries}-${i}`)));
    }
    expect(together, "those that were refused together").toBeGreaterThan(0);
  });

  test("fail alone where a foreign value is too large for the answer", async ({ server, watched }) => {
    // The default limit is 4 MB, which a busy machine doesn't receive in time.
    const grpcOptions = { "grpc.max_receive_message_length": 40_000 };
    const { session, client, sent } = await watched(await server(name), { grpcOptions });
    const large = ["one", "two", "three", "four"];
    for (const key of large) await client.put(`ql/l/${key}`).value(Buffer.alloc(12_000, "x"));
    const foreign = large.map((key) => ask(session, key));
    const others = Array.from({ length: 20 }, (_, i) => ask(session, `k${i}`));
    await Promise.all(foreign.map((each) => expectFault(each, "BACKEND_WRONG_TYPE")));
    const kinds = (await Promise.all(others)).map(({ kind }) => kind);
    expect(new Set(kinds)).toEqual(new Set(["granted"]));
    expect(sent.refused).toBeGreaterThan(0);
  });

  test("are sent one by one to an etcd with a small --max-txn-ops", async ({ server, watched }) => {
    const { session, sent } = await watched(await server(name, { args: ["--max-txn-ops", "12"] }));
    for (let round = 0; round < 2; round++) {
      sent.largest = 0;
      const replies = await Promise.all(Array.from({ length: 20 }, (_, i) => ask(session, `${round}:${i}`)));
      expect(new Set(replies.map(({ kind }) => kind))).toEqual(new Set(["granted"]));
    }
    expect(sent.largest, "from the second turn on").toBeLessThanOrEqual(12);
  });
});

function isWrite(request: unknown): boolean {
  return /"request_(put|delete_range)"/.test(JSON.stringify(request));
}
