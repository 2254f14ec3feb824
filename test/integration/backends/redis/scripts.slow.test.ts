/**
 * The scripts against real servers: their cache, atomicity under contention, odd keys, and values that are
 * not ours.
 */
import { describe, expect } from "vitest";
import { raise as confirm } from "../../../../src/testing/conformance/stage.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { redis } from "../../../../src/backends/redis.js";
import { describeWithServer, describeWithServers } from "../../../support/servers/needs.js";
import {
  acquire,
  ALICE,
  BOB,
  expectFault,
  grant,
  proposal,
  putInService,
  test,
} from "../../../support/kit.js";

const SERVERS = ["redis-7", "redis-6", "redis-8", "valkey-8"] as const;

await describeWithServers(SERVERS, "the scripts", (serverName) => {
  describe("and the script cache", () => {
    test("work after SCRIPT FLUSH", async ({ server, inService }) => {
      const redisServer = await server({ server: serverName });
      const session = await inService(redisServer);
      const flush = async (): Promise<unknown> => redisServer.cli("SCRIPT", "FLUSH");
      await flush();
      const fence = await grant(session, "k");
      await flush();
      expect(await confirm(session, { key: "k", owner: ALICE, fence, token: fence + 5n })).toBe("raised");
      await flush();
      const extended = await session.extend({
        key: "k",
        owner: ALICE,
        ttlMs: 1_500,
        token: fence + 5n,
        mayHeal: false,
      });
      expect(extended.kind).toBe("extended");
      await flush();
      expect((await session.inspect("k")).counter).toBe(fence + 5n);
      await flush();
      expect(await session.release("k", ALICE)).toBe("released");
      await flush();
      expect(await session.forceRelease("k")).toBe(false);
      await flush();
      await session.quarantine();
      await flush();
      await putInService(session);
    });
  });
});

await describeWithServers(SERVERS, "the wait queue of a lock", (serverName) => {
  const LOCK = "ql:{:k}:l";
  /** Acquires with a ticket, batched with other operations, and returns the kind of the reply. */
  async function waits(session: BackendSession, owner: string, id: string): Promise<string> {
    const asked = {
      ttlMs: 1_500,
      proposal: proposal(),
      ticket: { id, since: BigInt(id), waitsMs: 60_000 },
    };
    return (await amongOthers(session, () => session.acquire({ key: "k", owner, ...asked }))).kind;
  }

  /** The first two of a quiet session travel alone. */
  async function amongOthers<T>(session: BackendSession, ask: () => Promise<T>): Promise<T> {
    const before = ["a", "b"].map((key) => acquire(session, key));
    const asked = ask();
    await Promise.all([...before, acquire(session, "c")]);
    return asked;
  }

  test("a write that takes no lock leaves a reservation alone", async ({ server, inService }) => {
    const redisServer = await server({ server: serverName });
    const session = await inService(redisServer);
    const fence = await grant(session, "k");
    // A real reservation would expire too soon for a busy machine.
    await redisServer.cli("SET", LOCK, "r|01", "PX", "600000");

    await session.forceRelease("k");
    await session.raiseCounter("k", fence + 1n);
    expect(await redisServer.cli("GET", LOCK)).toBe("r|01");
  });

  test("a release does not read the queue if nobody waited for the lock", async ({ server, inService }) => {
    const redisServer = await server({ server: serverName });
    const session = await inService(redisServer);
    const keys = Array.from({ length: 10 }, (_, i) => `k${i}`);
    for (const key of keys) await grant(session, key);
    expect((await acquire(session, "k0", { owner: BOB })).kind).toBe("held");
    await redisServer.cli("CONFIG", "RESETSTAT");
    for (const key of keys) expect(await session.release(key, ALICE)).toBe("released");
    const together = keys.map((key) => grant(session, key));
    await Promise.all(together);
    await Promise.all(keys.map((key) => session.release(key, ALICE)));
    const stats = String(await redisServer.cli("INFO", "commandstats"));
    expect(stats).toContain("cmdstat_del:calls=20,");
    expect(stats).not.toContain("cmdstat_z");
  });

  test("a waiter marks the lock, and changes neither its fence nor its expiry", async ({
    server,
    inService,
  }) => {
    const redisServer = await server({ server: serverName });
    const session = await inService(redisServer);
    const fence = await grant(session, "k");
    for (const id of ["11", "12"]) {
      expect(await waits(session, BOB, id)).toBe("held");
      expect(await redisServer.cli("GET", LOCK)).toBe(`${ALICE}|0${fence}`);
    }
    const left = Number(await redisServer.cli("PTTL", LOCK));
    expect(left > 0 && left <= 15_000, `${left} ms left`).toBe(true);
    expect((await session.inspect("k")).lock).toMatchObject({ owner: ALICE, fence });
    expect(await acquire(session, "k")).toMatchObject({ kind: "granted", fence });
    const raise = { key: "k", token: fence + 1n };
    expect(await confirm(session, { ...raise, owner: ALICE, fence })).toBe("raised");
    expect(await confirm(session, { ...raise, owner: ALICE, fence: fence + 1n })).toBe("refused");
    expect(await confirm(session, { ...raise, owner: BOB, fence })).toBe("refused");
    const extend = { key: "k", ttlMs: 15_000, token: fence + 1n, mayHeal: false };
    expect((await session.extend({ ...extend, owner: ALICE })).kind).toBe("extended");
    expect((await session.extend({ ...extend, owner: BOB })).kind).toBe("not-owner");
    expect(await session.release("k", BOB)).toBe("not-owner");
    expect(await session.release("k", ALICE)).toBe("released");
    expect(String(await redisServer.cli("GET", LOCK))).toMatch(/^r\|11\|/);
  });

  test("a waiter is woken by the release of a recreated lock, and of one that was granted meanwhile", async ({
    server,
    inService,
  }) => {
    const redisServer = await server({ server: serverName });
    const session = await inService(redisServer);
    const heal = { key: "k", owner: ALICE, ttlMs: 15_000, mayHeal: true };
    const again = [
      async (token: bigint) =>
        expect((await session.extend({ ...heal, token })).kind, "healed").toBe("recreated"),
      async () => {
        await grant(session, "k");
        expect(await waits(session, BOB, "11")).toBe("held");
      },
    ];
    for (const take of again) {
      const fence = await grant(session, "k");
      expect(await waits(session, BOB, "11")).toBe("held");
      // As an expiry does.
      await redisServer.cli("DEL", LOCK);
      await take(fence);
      expect(await session.release("k", ALICE)).toBe("released");
      expect(String(await redisServer.cli("GET", LOCK))).toMatch(/^r\|11\|/);
      await redisServer.cli("DEL", LOCK, "ql:{:k}:w");
    }
  });
});

await describeWithServer("redis-7", "keys", () => {
  test("that have lost their expiry don't block a lock forever", async ({ server, inService }) => {
    const redisServer = await server();
    const session = await inService(redisServer);
    await grant(session, "k");
    for (const key of ["ql:{:k}:l", "ql:{:k}:f"]) await redisServer.cli("PERSIST", key);
    expect((await acquire(session, "k", { owner: BOB })).kind).toBe("held");
    expect(await redisServer.cli("PTTL", "ql:{:k}:l")).toBeGreaterThan(0);

    await redisServer.cli("DEL", "ql:meta");
    expect(await session.forceRelease("k"), "even without a metadata record").toBe(true);

    await redisServer.cli("SET", "ql:{:no counter}:l", `${ALICE}|5`);
    expect((await session.inspect("no counter")).lock).toMatchObject({ owner: ALICE, fence: 5n });
  });

  test("all expire except the metadata record", async ({ server, inService }) => {
    const redisServer = await server();
    const session = await inService(redisServer, { deployment: { tokenRetentionMs: 5_000 } });
    for (const key of ["a", "b"]) await grant(session, key);
    await session.release("b", ALICE);
    const keys = (await redisServer.cli("KEYS", "*")) as string[];
    expect(keys.toSorted()).toEqual(["ql:meta", "ql:{:a}:f", "ql:{:a}:l", "ql:{:b}:f"]);
    for (const key of keys) {
      const left = Number(await redisServer.cli("PTTL", key));
      if (key === "ql:meta") expect(left).toBe(-1);
      else expect(left).toBeGreaterThan(0);
      if (key.endsWith(":f")) expect(left).toBeGreaterThan(4_000);
    }
  });
});

await describeWithServer("redis-7", "foreign values", () => {
  const set = ["SET", "RPUSH", "HSET"] as const;
  for (const command of set) {
    test(`by ${command} under the lock key are reported and kept`, async ({ server, inService }) => {
      const redisServer = await server();
      const session = await inService(redisServer);
      const value = command === "HSET" ? ["field", "value"] : ["value"];
      await redisServer.cli(command, "ql:{:k}:l", ...value);
      const before = await redisServer.cli("DUMP", "ql:{:k}:l");
      const words = /holds a value of another type|is not a lock record/;
      await expectFault(acquire(session, "k"), "BACKEND_WRONG_TYPE", words);
      await expectFault(session.inspect("k"), "BACKEND_WRONG_TYPE", words);
      await expectFault(session.forceRelease("k"), "BACKEND_WRONG_TYPE", words);
      if (command !== "SET") await expectFault(session.release("k", ALICE), "BACKEND_WRONG_TYPE", words);
      else expect(await session.release("k", ALICE)).toBe("not-owner");
      expect(await redisServer.cli("DUMP", "ql:{:k}:l")).toBe(before);
      expect(await redisServer.cli("PTTL", "ql:{:k}:l")).toBe(-1);
      expect(await redisServer.cli("EXISTS", "ql:{:k}:f")).toBe(0);
    });
  }

  test("such as a lock with a further field are reported and kept", async ({ server, inService }) => {
    const redisServer = await server();
    const session = await inService(redisServer);
    // The fast path only answers for a lock with a plausible expiry.
    await redisServer.cli("SET", "ql:{:k}:l", "owner~600000|7|2", "PX", "600000");
    await expectFault(acquire(session, "k"), "BACKEND_WRONG_TYPE", /newer version/);
    await expectFault(session.forceRelease("k"), "BACKEND_WRONG_TYPE", /newer version/);
    expect(await redisServer.cli("GET", "ql:{:k}:l")).toBe("owner~600000|7|2");
  });

  const HUGE = ["9007199254740990", "9007199254740991", "99999999999999999999999999"];
  for (const counter of ["0x10", "abc", "", " 5", "-1", "1e3", "1.5", "nan", ...HUGE]) {
    test(`such as the counter ${JSON.stringify(counter)} are reported and kept`, async ({
      server,
      inService,
    }) => {
      const redisServer = await server();
      const session = await inService(redisServer);
      await redisServer.cli("SET", "ql:{:k}:f", counter);
      for (let times = 0; times < 2; times++) {
        await expectFault(acquire(session, "k"), "BACKEND_WRONG_TYPE", /counter for key "k"/);
      }
      expect(await redisServer.cli("GET", "ql:{:k}:f")).toBe(counter);
      expect(await redisServer.cli("EXISTS", "ql:{:k}:l")).toBe(0);
      const isOurs = HUGE.includes(counter);
      expect(Number(await redisServer.cli("PTTL", "ql:{:k}:f")) > 0, "expires").toBe(isOurs);
    });
  }

  test("in the counter of a held lock make raise and extend fail, and leave the lock unchanged", async ({
    server,
    inService,
  }) => {
    const redisServer = await server();
    const session = await inService(redisServer);
    const fence = await grant(session, "k");
    await redisServer.cli("SET", "ql:{:k}:f", "0x10");
    const extend = { key: "k", owner: ALICE, ttlMs: 19_000, token: fence };
    await expectFault(session.extend({ ...extend, mayHeal: true }), "BACKEND_WRONG_TYPE");
    await expectFault(
      confirm(session, { key: "k", owner: ALICE, fence, token: fence + 1n }),
      "BACKEND_WRONG_TYPE",
    );
    await expectFault(session.inspect("k"), "BACKEND_WRONG_TYPE");
    const remainingMs = Number(await redisServer.cli("PTTL", "ql:{:k}:l"));
    expect(remainingMs).toBeGreaterThan(0);
    expect(remainingMs).toBeLessThanOrEqual(15_000);
    expect(await session.release("k", ALICE)).toBe("released");
    expect(await redisServer.cli("GET", "ql:{:k}:f")).toBe("0x10");
    await expectFault(session.extend({ ...extend, mayHeal: true }), "BACKEND_WRONG_TYPE");
    expect(await redisServer.cli("EXISTS", "ql:{:k}:l"), "no lock without a counter").toBe(0);
  });

  test("are not reached by fences, which end at 2^53 - 2", async ({ server, inService }) => {
    const redisServer = await server();
    const session = await inService(redisServer);
    await redisServer.cli("SET", "ql:{:k}:f", "9007199254740989");
    expect(await grant(session, "k")).toBe(9007199254740990n);
    await session.release("k", ALICE);
    await expectFault(acquire(session, "k"), "BACKEND_WRONG_TYPE");
  });

  for (const metadata of ["hello", "ql1 x 3 2", "ql2 a 3 2 2000 0 0", ""]) {
    test(`such as the metadata record ${JSON.stringify(metadata)} are reported and kept`, async ({
      server,
      inService,
      session,
      client,
    }) => {
      const redisServer = await server();
      await inService(redisServer);
      await redisServer.cli("SET", "ql:meta", metadata);
      const late = session(redis(client(redisServer)));
      await expectFault(
        acquire(late, "k"),
        "BACKEND_METADATA_MISMATCH",
        metadata.startsWith("ql2")
          ? /metadata record, the key ql:meta, was written by a newer version of quorum-lock/
          : /metadata record, the key ql:meta, has an unknown format/,
      );
      await expectFault(late.status(), "BACKEND_METADATA_MISMATCH");
      expect(await redisServer.cli("GET", "ql:meta")).toBe(metadata);
      expect(await redisServer.cli("DBSIZE")).toBe(1);
    });
  }
});
