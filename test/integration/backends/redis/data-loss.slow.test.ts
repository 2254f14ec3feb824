/** A real server that may have lost data doesn't vote until all locks that it may have lost have expired. */
import { connect } from "node:net";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { infoFields } from "../../../../src/backends/redis/info.js";
import type { Quarantined, StatusReply } from "../../../../src/core/store/backend.js";
import { DOCUMENTED_ACL as aclLines } from "../../../support/servers/documented-acl.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { startReplica, type RunningRedis } from "../../../support/servers/redis-server.js";
import {
  acquire,
  ALICE,
  BOB,
  DEPLOYMENT,
  eventually,
  expectFault,
  grant,
  proposal,
  putInService,
  test,
} from "../../../support/kit.js";

await describeWithServers(
  ["redis-7", "redis-6", "redis-8", "valkey-8"],
  "a single server that loses data",
  (serverName) => {
    test.concurrent("is quarantined within a second after an eviction", async ({
      server,
      client,
      session,
    }) => {
      const redisServer = await server({ server: serverName, aclLines });
      const opened = session(redis(client(redisServer)), { quarantineMs: 60_000 });
      await putInService(opened);
      await grant(opened, "k", { ttlMs: 60_000 });
      await redisServer.cli("CONFIG", "SET", "maxmemory-policy", "volatile-lru");
      const evict = async (): Promise<void> => {
        await redisServer.cli("SET", "victim", "v", "EX", "60");
        await redisServer.cli("CONFIG", "SET", "maxmemory", "1");
        await redisServer.cli("CONFIG", "SET", "maxmemory", "0");
        expect(await redisServer.cli("EXISTS", "victim", "ql:meta")).toBe(1);
      };
      await evict();
      expect((await opened.inspect("k")).lock, "evicted").toBeUndefined();
      await eventually("a quarantine", async () => {
        const reply = await acquire(opened, `other-${performance.now()}`, { ttlMs: 100 });
        return reply.kind === "quarantined";
      });
      const { identity } = await opened.status();
      await evict();
      expect((await opened.status()).identity, "one that evicts all the time").toEqual(identity);
      const secondHalf = session(redis(client(redisServer)), { quarantineMs: 180_000 });
      expect((await secondHalf.status()).identity).not.toEqual(identity);
    });

    test.concurrent("notices an eviction at once for a minimum hold", async ({ server, client, session }) => {
      const redisServer = await server({ server: serverName, aclLines });
      const opened = session(redis(client(redisServer)), { quarantineMs: 60_000 });
      await putInService(opened);
      await grant(opened, "k", { ttlMs: 60_000 });
      await redisServer.cli("CONFIG", "SET", "maxmemory-policy", "volatile-lru");
      for (const bytes of ["1", "0"]) await redisServer.cli("CONFIG", "SET", "maxmemory", bytes);

      const request = { key: "k", owner: BOB, ttlMs: 1_000, proposal: proposal(), isForMinHold: true };
      expect((await opened.acquire(request)).kind).toBe("quarantined");
    });

    test.concurrent("is quarantined after a restart with its data, also for a session that inspected a key first", async ({
      server,
      inService,
    }) => {
      const redisServer = await server({ server: serverName, appendOnly: "always", aclLines });
      const session = await inService(redisServer);
      await grant(session, "k", { ttlMs: 1_900 });
      await grant(session, "free", { ttlMs: 1 });
      await redisServer.restart({ empty: false });
      await eventually("it answers", () => session.inspect("k"));
      expect((await acquire(session, "free", { owner: BOB })).kind).toBe("quarantined");
    });

    test.concurrent("has no fast path after a restart with its data, until its metadata record is replaced", async ({
      server,
      client,
      inService,
      after,
    }) => {
      const redisServer = await server({ server: serverName, appendOnly: "always", aclLines });
      // A session would replace the record as soon as it has reconnected.
      await (await inService(redisServer)).close();
      const store = redis(client(redisServer)).open(DEPLOYMENT);
      after(() => store.close());
      const read = () => store.read([], { mayLockForMs: undefined });
      const metadata = (await read()).metadata?.value ?? "";
      const lock = async (key: string) =>
        (await store.fast?.acquire({ key, owner: ALICE, ttlMs: 1_000, proposal: proposal() }, metadata))
          ?.kind;
      expect(await lock("before")).toBe("granted");

      await redisServer.restart({ empty: false });
      await eventually("it answers", read);

      // One request per second checks the incarnation in any case, so it takes two to show that the path is
      // closed.
      expect([await lock("a"), await lock("b")]).toEqual([undefined, undefined]);
    });

    test.concurrent("is quarantined after a failover, and again after the failback", async ({
      server,
      client,
      session,
      after,
    }) => {
      const first = await server({ server: serverName, aclLines });
      const onFirst = session(redis(client(first)));
      await putInService(onFirst);
      const second = await startReplica(first);
      after(() => second.stop());
      const before = await onFirst.status();

      await second.cli("REPLICAOF", "NO", "ONE");
      const onSecond = session(redis(client(second)));
      await quarantined(onSecond);
      await makeReplica(first, second);
      await expectFault(acquire(onFirst, "k"), "BACKEND_READONLY", /read-only replica/);
      await first.cli("REPLICAOF", "NO", "ONE");
      const back = await quarantined(onFirst);
      expect(back.identity.serverId, "the same process").toBe(before.identity.serverId);
      expect(back.identity.incarnation).not.toBe(before.identity.incarnation);
    });

    test.concurrent("keeps voting after a backup, after its backlog is freed, and with a first replica", async ({
      server,
      inService,
      after,
    }) => {
      const first = await server({ server: serverName, aclLines });
      const session = await inService(first);
      await grant(session, "k", { ttlMs: 60_000 });
      const expectNoLoss = async (): Promise<void> => {
        // `list` compares the incarnations of two reads that write nothing.
        const peeked = await session.peek();
        expect(peeked.kind).toBe("in-service");
        expect(await session.peek()).toEqual(peeked);
        expect((await session.status()).kind).toBe("in-service");
        expect((await acquire(session, "k", { owner: BOB })).kind).toBe("held");
        // Version 0.1 quarantines a server whose record has any other origin.
        const origin = `${await infoField(first, "run_id")}.${await infoField(first, "master_replid")}`;
        expect(await first.cli("GET", "ql:meta")).toContain(`ql1 v.${origin}.0.`);
      };

      await backUp(first);
      await expectNoLoss();
      await freeBacklog(first);
      await expectNoLoss();
      const second = await startReplica(first);
      after(() => second.stop());
      await expectNoLoss();
    });

    test.concurrent.for<[string, (server: RunningRedis) => Promise<unknown>]>([
      ["a restart with its data", (server) => server.restart("kept")],
      ["the reload of a snapshot", (server) => server.cli("DEBUG", "RELOAD", "NOSAVE")],
      [
        "an eviction",
        async (server) => {
          await server.cli("CONFIG", "SET", "maxmemory-policy", "volatile-lru");
          for (const bytes of ["1", "0"]) await server.cli("CONFIG", "SET", "maxmemory", bytes);
        },
      ],
    ])("is quarantined if a backup follows %s", async ([, lose], { server, inService, client, session }) => {
      const args = serverName === "redis-6" ? [] : ["--enable-debug-command", "yes"];
      const first = await server({ server: serverName, appendOnly: "always", aclLines, args });
      const holder = await inService(first);
      await first.cli("SAVE");
      await grant(holder, "k");
      await holder.close();

      await lose(first);
      await backUp(first);
      await quarantined(session(redis(client(first))));
    });

    const resetStatistics = (server: RunningRedis) => server.cli("CONFIG", "RESETSTAT");
    test.concurrent.for<[string, readonly ((server: RunningRedis) => Promise<unknown>)[]]>([
      ["its backlog is freed", [freeBacklog]],
      ["its statistics are reset", [resetStatistics]],
      // Redis 6 has one count for all subcommands of CONFIG.
      ["both happen", serverName === "redis-6" ? [] : [freeBacklog, resetStatistics]],
    ])(
      "is quarantined after a time as a replica, even if %s before any client asks",
      async ([, steps], { server, inService, client, session, after, skip }) => {
        if (steps.length === 0) skip("Redis 6 doesn't show that its statistics were reset");
        const first = await server({ server: serverName, aclLines });
        const holder = await inService(first);
        const second = await startReplica(first);
        after(() => second.stop());
        await second.cli("REPLICAOF", "NO", "ONE");
        await grant(holder, "k");
        await holder.close();
        await makeReplica(first, second);
        await first.cli("REPLICAOF", "NO", "ONE");
        expect(await first.cli("EXISTS", "ql:{:k}:l", "ql:meta"), "only the lock is lost").toBe(1);

        for (const step of steps) await step(first);
        await quarantined(session(redis(client(first))));
      },
    );

    test.concurrent("is quarantined after a failover and back that a connected client did not notice", async ({
      server,
      inService,
      after,
    }) => {
      const first = await server({ server: serverName, aclLines });
      const second = await startReplica(first);
      after(() => second.stop());
      const session = await inService(first);
      const metadata = await first.cli("GET", "ql:meta");
      await eventually(
        "the membership is replicated",
        async () => (await second.cli("GET", "ql:meta")) === metadata,
      );
      await second.cli("REPLICAOF", "NO", "ONE");
      // Held on the first only: the second never saw it, and its data replaces that of the first.
      await grant(session, "k");
      await makeReplica(first, second);
      await first.cli("REPLICAOF", "NO", "ONE");
      expect(await first.cli("EXISTS", "ql:{:k}:l"), "the lock is lost").toBe(0);
      await new Promise((resolve) => setTimeout(resolve, 1_100));
      expect((await acquire(session, "k", { owner: BOB })).kind).toBe("quarantined");
    });
  },
);

interface Asked {
  status(): Promise<StatusReply>;
}

/** Its status, as soon as it is connected again. */
async function statusSoon(session: Asked): Promise<StatusReply> {
  let status: StatusReply | undefined;
  await eventually("an answer", async () => {
    status = await session.status();
  });
  if (status === undefined) throw new Error("no answer");
  return status;
}

async function quarantined(session: Asked): Promise<Quarantined> {
  const status = await statusSoon(session);
  if (status.kind !== "quarantined") throw new Error(`the status is ${status.kind}`);
  return status;
}

async function makeReplica(of: RunningRedis, master: RunningRedis): Promise<void> {
  await master.cli("CONFIG", "SET", "repl-diskless-sync-delay", "0");
  await of.cli("REPLICAOF", "127.0.0.1", master.port);
  await eventually("in sync", async () =>
    String(await of.cli("INFO", "replication")).includes("master_link_status:up"),
  );
}

async function infoField(server: RunningRedis, name: string): Promise<string | undefined> {
  return infoFields(String(await server.cli("INFO")))(name);
}

/** Asks for a snapshot as `redis-cli --rdb` does, and hangs up once the server has a new replication id. */
async function backUp(server: RunningRedis): Promise<void> {
  const before = await infoField(server, "master_replid");
  const socket = connect(server.port, "127.0.0.1").on("error", () => undefined);
  // The server rejects SYNC while a reply is pending.
  socket.once("data", () => socket.write("SYNC\r\n")).write(`AUTH ${server.auth?.join(" ")}\r\n`);
  await eventually("a new id", async () => (await infoField(server, "master_replid")) !== before);
  socket.destroy();
}

/** By default, this happens an hour after the last replica has left. */
async function freeBacklog(server: RunningRedis): Promise<void> {
  await server.cli("CONFIG", "SET", "repl-backlog-ttl", "1");
  await eventually("no backlog", async () => (await infoField(server, "repl_backlog_active")) === "0");
  expect(await infoField(server, "second_repl_offset")).toBe("-1");
}
