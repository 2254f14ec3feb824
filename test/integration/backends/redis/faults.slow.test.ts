/**
 * Every fault between a client and a real server causes a timely error with a code, the backend's name and
 * the cause.
 */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { expect } from "vitest";
import { raise as confirm } from "../../../../src/testing/conformance/stage.js";
import { redis } from "../../../../src/backends/redis.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { readExample } from "../../../package/examples/add-examples.js";
import { describeWithServer, describeWithServers } from "../../../support/servers/needs.js";
import { startReplica } from "../../../support/servers/redis-server.js";
import {
  acquire,
  ALICE,
  BOB,
  checkFault,
  eventualFault,
  eventually,
  expectFault,
  figure,
  grant,
  proposal,
  putInService,
  test,
  timed,
} from "../../../support/kit.js";

const SERVERS = ["redis-7", "redis-6", "redis-8", "valkey-8"] as const;

/** Records how long it takes until a durable session works again. */
async function recovers(what: string, session: BackendSession): Promise<void> {
  const ms = await eventually(`recovery after ${what}`, () => session.status());
  figure(`recovery after ${what}`, `${ms.toFixed(0)} ms`);
}

await describeWithServers(SERVERS, "a server refuses", (serverName) => {
  test("every request to a replica, also with the metadata record of its master", async ({
    server,
    client,
    session,
    after,
    inService,
  }) => {
    const master = await server({ server: serverName });
    const deployment = { maxValidityMs: 60_000 };
    const durable = await inService(master, { durable: true, prefix: "durable", deployment });
    await grant(durable, "held", { ttlMs: 60_000 });
    const replica = await startReplica(master);
    after(() => replica.stop());
    const onReplica = session(redis(client(replica)));
    const error = await expectFault(acquire(onReplica, "k"), "BACKEND_READONLY", /read-only replica/);
    expect(error.effect).toBe("none");
    const durableThere = session(redis(client(replica), { durable: true, prefix: "durable" }), deployment);
    await expectFault(acquire(durableThere, "k"), "BACKEND_READONLY", /read-only replica/);
    await expectFault(acquire(durableThere, "held", { owner: BOB }), "BACKEND_READONLY");
    await expectFault(durableThere.release("held", ALICE), "BACKEND_READONLY");
    expect(await master.cli("EXISTS", "durable:{:held}:l")).toBe(1);
  });

  test("even a read once it has been demoted, since a replica may lag behind", async ({
    server,
    inService,
  }) => {
    const demoted = await server({ server: serverName });
    const session = await inService(demoted, { durable: true });
    await demoted.cli("REPLICAOF", "127.0.0.1", 1);
    await expectFault(session.status(), "BACKEND_READONLY");
  });

  test("an acquire when it is out of memory, but no release and extend", async ({ server, inService }) => {
    const redisServer = await server({ server: serverName });
    const session = await inService(redisServer);
    const token = await grant(session, "k");
    await redisServer.cli("CONFIG", "SET", "maxmemory", "1");
    const error = await expectFault(
      acquire(session, "other"),
      "BACKEND_OUT_OF_MEMORY",
      /out of memory \(OOM/,
    );
    expect(error.effect, "its words say what the first write met, not what came before").toBe("unknown");
    expect(await redisServer.cli("EXISTS", "ql:{:other}:l", "ql:{:other}:f")).toBe(0);
    const extend = { key: "k", owner: ALICE, ttlMs: 1_900, token, mayHeal: false };
    expect((await session.extend(extend)).kind).toBe("extended");
    const raise = { key: "k", owner: ALICE, fence: token, token: token + 9n };
    await expectFault(confirm(session, raise), "BACKEND_OUT_OF_MEMORY");
    expect((await session.inspect("k")).counter).toBe(token);
    expect(await session.release("k", ALICE)).toBe("released");
    await redisServer.cli("CONFIG", "SET", "maxmemory", "0");
    await grant(session, "other");
  });

  test("requests while a foreign script blocks it", async ({ server, inService }) => {
    const redisServer = await server({ server: serverName, args: ["--lua-time-limit", "50"] });
    const session = await inService(redisServer);
    const blocking = redisServer.cli("EVAL", "while true do end", 0).catch(() => undefined);
    await eventually("it is busy", async () =>
      redisServer.cli("PING").then(
        () => false,
        (reason: Error) => reason.message.startsWith("BUSY"),
      ),
    );
    const error = await expectFault(acquire(session, "k"), "BACKEND_BUSY", /another client's script.*BUSY/);
    expect(error.effect).toBe("none");
    await redisServer.cli("SCRIPT", "KILL");
    await blocking;
    await grant(session, "k");
  });

  test("requests while it loads its data", async ({ server, client, session, after }) => {
    const redisServer = await server({
      server: serverName,
      // While loading, Redis 6 only answers after every 2 MB.
      args:
        serverName === "redis-6"
          ? ["--key-load-delay", "300", "--rdbcompression", "no"]
          : ["--key-load-delay", "300", "--loading-process-events-interval-bytes", "1024"],
    });
    await redisServer.cli(
      "EVAL",
      "for i = 1, 4000 do redis.call('SET', 'filler' .. i, string.rep('x', ARGV[1])) end",
      0,
      serverName === "redis-6" ? 10_000 : 100,
    );
    await redisServer.cli("SAVE");
    const restarting = redisServer.restart({ empty: false });
    after(() => restarting);
    const late = session(redis(client(redisServer), { durable: true }));
    await eventualFault(() => acquire(late, "k"), "BACKEND_BUSY", /still loading its data \(LOADING/);
    await restarting;
    await recovers("loading", late);
  });
});

/** The permissions for the wait queue and for wake-ups. */
const QUEUE = "&ql:i:* +subscribe +publish +zadd +zrem +zpopmin +zrange";
const LEAST = "on >secret ~ql:* +evalsha +eval +info +get +set +del +pttl +pexpire +time +scan";
const COMMANDS = ["evalsha", "eval", "info", "get", "set", "del", "pttl", "pexpire", "time"];

await describeWithServers(SERVERS, "the minimal ACL", (serverName) => {
  const as = { username: "locks", password: "secret" };

  test("suffices for all operations and for wake-ups", async ({ server, client, session }) => {
    const redisServer = await server({ server: serverName, aclLines: [`user locks ${LEAST} ${QUEUE}`] });
    const opened = session(redis(client(redisServer, as)));
    await useAll(opened, redisServer.cli);
    expect(await isWoken(opened), "a waiter is woken").toBe(true);
    const denied = (await redisServer.cli("ACL", "LOG")) as unknown[][];
    const ofOurs = denied.filter((entry) => !/,object,client\b/.test(String(entry)));
    expect(ofOurs, "denied, but for what the client does as a courtesy").toEqual([]);
  });

  test("without the permissions for the wait queue suffices for all operations, but wakes no waiter", async ({
    server,
    client,
    session,
  }) => {
    const redisServer = await server({ server: serverName, aclLines: [`user locks ${LEAST}`] });
    const opened = session(redis(client(redisServer, as)));
    await useAll(opened, redisServer.cli);
    expect(await isWoken(opened)).toBe(false);
    // Otherwise its waiters would avoid the queue on etcd.
    await eventually("it gives up its wait queue", async () => opened.hasWaitQueue === false);
  });

  for (const removed of [...COMMANDS.map((command) => `+${command}`), "~ql:*"]) {
    test(`without ${removed} makes an operation fail with the reason`, async ({
      server,
      client,
      session,
    }) => {
      const redisServer = await server({
        server: serverName,
        aclLines: [`user locks ${`${LEAST} `.replace(` ${removed} `, " ").trim()}`],
      });
      const opened = session(redis(client(redisServer, as)));
      const { error } = await timed(useAll(opened, redisServer.cli));
      checkFault(error, "BACKEND_NO_PERMISSION", /ACL|permission/);
    });
  }

  test("without INFO suffices for a durable backend, and for one without a restart guard", async ({
    server,
    client,
    session,
  }) => {
    const acl = LEAST.replace(" +info", "");
    const redisServer = await server({ server: serverName, aclLines: [`user locks ${acl}`] });
    await useAll(session(redis(client(redisServer, as), { durable: true })), redisServer.cli);
    await redisServer.cli("FLUSHALL");
    const opened = session(redis(client(redisServer, as)), { restartGuard: "off" });
    await putInService(opened);
    await grant(opened, "k");
  });

  test("stops a volatile backend when INFO is taken away later", async ({ server, client, session }) => {
    const redisServer = await server({ server: serverName, aclLines: [`user locks ${LEAST}`] });
    const opened = session(redis(client(redisServer, as)));
    await useAll(opened, redisServer.cli);
    await redisServer.cli("ACL", "SETUSER", "locks", "-info");
    await eventualFault(() => acquire(opened, "k"), "BACKEND_NO_PERMISSION", /Grant its user \+info/);
  });
});

/** Whether a waiter is woken by a release within a second. */
async function isWoken(session: BackendSession): Promise<boolean> {
  let called = false;
  const stop = session.watch?.(() => {
    called = true;
  });
  const ticket = { id: "1", since: 1n, waitsMs: 1_000 };
  for (let tries = 0; tries < 20 && !called; tries++) {
    const key = `line-${tries}`;
    await acquire(session, key);
    await session.acquire({ key, owner: BOB, ttlMs: 1_000, proposal: proposal(), ticket });
    await session.release(key, ALICE);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  stop?.();
  return called;
}

/** Runs every operation, including rare branches. */
async function useAll(
  session: BackendSession,
  cli: (...args: (string | number)[]) => Promise<unknown>,
): Promise<void> {
  await putInService(session);
  await cli("SCRIPT", "FLUSH");
  const fence = await grant(session, "k");
  expect((await acquire(session, "k", { owner: BOB })).kind).toBe("held");
  expect(await confirm(session, { key: "k", owner: ALICE, fence, token: fence })).toBe("raised");
  expect(await confirm(session, { key: "k", owner: ALICE, fence, token: fence + 1n })).toBe("raised");
  const extend = { owner: ALICE, ttlMs: 1_900, token: fence + 1n, mayHeal: true };
  expect((await session.extend({ key: "k", ...extend })).kind).toBe("extended");
  expect((await session.extend({ key: "missing", ...extend })).kind).toBe("recreated");
  expect(await session.inspect("k")).toMatchObject({ lock: { owner: ALICE } });
  expect(await session.release("k", ALICE)).toBe("released");
  expect(await session.forceRelease("missing")).toBe(true);
}

await describeWithServer("redis-7", "a refusal", () => {
  test("with MISCONF is quoted", async ({ server, inService }) => {
    const redisServer = await server();
    const session = await inService(redisServer);
    await mkdir(join(redisServer.dir, "data", "dump.rdb", "in-the-way"), { recursive: true });
    await redisServer.cli("CONFIG", "SET", "save", "900 1");
    await redisServer.cli("BGSAVE");
    await eventually("the save failed", async () =>
      String(await redisServer.cli("INFO", "persistence")).includes("rdb_last_bgsave_status:err"),
    );
    await expectFault(acquire(session, "k"), "BACKEND_OUT_OF_MEMORY", /disk is full \(MISCONF/);
    expect(await redisServer.cli("EXISTS", "ql:{:k}:l", "ql:{:k}:f")).toBe(0);
    await redisServer.cli("CONFIG", "SET", "save", "");
    await grant(session, "k");
  });
});

test("the documented ACL has exactly these permissions", () => {
  const permissions = readExample("backends/redis-acl.txt").trim();
  expect(permissions.split(" ").sort()).toEqual(
    `user locks ${LEAST} ${QUEUE}`.replace("secret", "PASSWORD").split(" ").sort(),
  );
});
