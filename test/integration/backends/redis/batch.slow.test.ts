/**
 * The operations of one turn of the event loop share script calls, and each has the same effect as it would
 * alone.
 */
import { describe, expect } from "vitest";
import { raise } from "../../../../src/testing/conformance/stage.js";
import { redis } from "../../../../src/backends/redis.js";
import { describeWithServer, describeWithServers } from "../../../support/servers/needs.js";
import type { RunningRedis } from "../../../support/servers/redis-server.js";
import {
  acquire,
  ALICE,
  BOB,
  eventually,
  expectFault,
  grant,
  proposal,
  putInService,
  test,
} from "../../../support/kit.js";

/** How many scripts the server has run since its statistics were last reset. */
async function scriptsRun(server: RunningRedis): Promise<number> {
  const stats = String(await server.cli("INFO", "commandstats"));
  const calls = (command: string): number =>
    Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(stats)?.[1] ?? 0);
  return calls("evalsha") + calls("eval");
}

await describeWithServers(
  ["redis-7", "redis-6", "redis-8", "valkey-8"],
  "operations of one turn",
  (serverName) => {
    test("share calls of at most 64 operations, unless the turn before was quiet", async ({
      server,
      inService,
    }) => {
      const redisServer = await server({ server: serverName });
      const session = await inService(redisServer);
      const many = Array.from({ length: 125 }, (_, i) => `k${i}`);
      // Now the server knows the script.
      await Promise.all(["w1", "w2", "w3", "w4"].map((key) => acquire(session, key)));
      await session.release("w1", ALICE);
      await acquire(session, "w5");
      for (const { keys, calls } of [
        { keys: many, calls: 4 },
        { keys: many.map((key) => `again:${key}`), calls: 2 },
        { keys: ["alone"], calls: 1 },
      ]) {
        await redisServer.cli("CONFIG", "RESETSTAT");
        const fences = await Promise.all(keys.map((key) => grant(session, key)));
        expect(new Set(fences).size).toBe(keys.length);
        expect(await scriptsRun(redisServer)).toBe(calls);
      }
      await redisServer.cli("CONFIG", "RESETSTAT");
      const released = await Promise.all(many.map((key) => session.release(key, ALICE)));
      expect(new Set(released)).toEqual(new Set(["released"]));
      expect(await scriptsRun(redisServer)).toBe(4);
    });

    test("get their own answers from one call", async ({ server, inService }) => {
      const session = await inService(await server({ server: serverName }));
      const fence = await grant(session, "mine");
      await grant(session, "theirs", { owner: BOB });
      // The first two of a quiet session are sent alone.
      const [, , ...replies] = await Promise.all([
        acquire(session, "a"),
        acquire(session, "b"),
        acquire(session, "free"),
        acquire(session, "theirs"),
        raise(session, { key: "mine", owner: ALICE, fence, token: fence + 7n }),
        raise(session, { key: "theirs", owner: ALICE, fence, token: fence + 7n }),
        session.extend({ key: "mine", owner: ALICE, ttlMs: 15_000, token: fence + 9n, mayHeal: false }),
        session.extend({ key: "theirs", owner: ALICE, ttlMs: 15_000, token: 1n, mayHeal: true }),
        session.extend({ key: "gone", owner: ALICE, ttlMs: 15_000, token: fence, mayHeal: true }),
        session.release("theirs", BOB),
        session.release("theirs", BOB),
      ]);
      expect(replies.map((reply) => (typeof reply === "string" ? reply : reply.kind))).toEqual([
        "granted",
        "held",
        "raised",
        "refused",
        "extended",
        "not-owner",
        "recreated",
        "released",
        "not-owner",
      ]);
      expect((await session.inspect("mine")).counter).toBe(fence + 9n);
      expect((await session.inspect("gone")).lock?.fence).toBe(fence);
      expect((await session.inspect("theirs")).lock).toBeUndefined();
    });

    test("are granted although others in the same call fail", async ({ server, inService }) => {
      const redisServer = await server({ server: serverName });
      const session = await inService(redisServer);
      await redisServer.cli("RPUSH", "ql:{:list}:l", "a");
      await redisServer.cli("SET", "ql:{:text}:l", "hello");
      await redisServer.cli("SET", "ql:{:count}:f", "many\nlines");
      // The first two of a quiet session are sent alone.
      const [, , first, list, text, count, last] = ["a", "b", "first", "list", "text", "count", "last"].map(
        (key) => acquire(session, key),
      );
      if (list === undefined || text === undefined || count === undefined) throw new Error("no promise");
      await Promise.all([
        expectFault(list, "BACKEND_WRONG_TYPE"),
        expectFault(text, "BACKEND_WRONG_TYPE"),
        expectFault(count, "BACKEND_WRONG_TYPE", /many/),
      ]);
      expect((await first)?.kind).toBe("granted");
      expect((await last)?.kind).toBe("granted");
      expect(await redisServer.cli("GET", "ql:{:text}:l")).toBe("hello");
    });

    test("keep their own arguments after one of any kind has failed", async ({ server, inService }) => {
      const redisServer = await server({ server: serverName });
      const session = await inService(redisServer);
      const fence = await grant(session, "mine");
      const foreign = Array.from({ length: 6 }, (_, i) => `list${i}`);
      for (const key of foreign) await redisServer.cli("RPUSH", `ql:{:${key}}:l`, "a");
      const token = fence + 7n;
      const ticket = (id: number) => ({ id: `${id}`, since: 1n, waitsMs: 1_000 });
      const request = { ttlMs: 15_000, proposal: proposal() };
      const good: Promise<unknown>[] = [acquire(session, "a"), acquire(session, "b")];
      const bad: Promise<unknown>[] = [];
      const wrong: ((key: string) => Promise<unknown>)[] = [
        (key) => session.acquire({ key, owner: ALICE, ...request }),
        (key) => session.acquire({ key, owner: ALICE, ...request, ticket: ticket(1) }),
        (key) => raise(session, { key, owner: ALICE, fence, token }),
        (key) => session.extend({ key, owner: ALICE, ttlMs: 15_000, token, mayHeal: true }),
        (key) => session.release(key, ALICE),
        (key) => session.release(key, ALICE, ticket(2)),
      ];
      for (const [i, ask] of wrong.entries()) {
        bad.push(ask(foreign[i] ?? ""));
        good.push(session.acquire({ key: `k${i}`, owner: `${BOB}${i}`, ...request }));
      }
      good.push(raise(session, { key: "mine", owner: ALICE, fence, token }));
      await Promise.all(bad.map((each) => expectFault(each, "BACKEND_WRONG_TYPE")));
      expect(await Promise.all(good)).toMatchObject([
        ...Array.from({ length: 8 }, () => ({ kind: "granted" })),
        "raised",
      ]);
      for (const i of wrong.keys()) expect((await session.inspect(`k${i}`)).lock?.owner).toBe(`${BOB}${i}`);
      expect((await session.inspect("mine")).counter).toBe(token);
    });

    test("make the client reconnect when their master was demoted", async ({ server, client, session }) => {
      const demoted = await server({ server: serverName });
      const opened = session(redis(client(demoted, { connectionName: "watched" }), { durable: true }));
      await putInService(opened);
      await grant(opened, "mine");
      const connections = async (): Promise<readonly string[]> =>
        String(await demoted.cli("CLIENT", "LIST"))
          .split("\n")
          .filter((line) => line.includes(" name=watched "))
          .map((line) => line.split(" ", 1)[0] ?? "");
      const before = await connections();
      await demoted.cli("REPLICAOF", "127.0.0.1", "1");
      // The first two of a quiet session are sent alone.
      const [, , ...asked] = [
        acquire(opened, "mine"),
        acquire(opened, "mine"),
        ...Array.from({ length: 10 }, (_, i) => acquire(opened, `k${i}`)),
      ];
      await Promise.all(asked.map((one) => expectFault(one, "BACKEND_READONLY", /read-only replica/)));
      await eventually("another connection", async () =>
        (await connections()).some((id) => !before.includes(id)),
      );
    });

    test("release locks on a server that is out of memory", async ({ server, inService }) => {
      const redisServer = await server({ server: serverName });
      const session = await inService(redisServer);
      await grant(session, "mine");
      await redisServer.cli("CONFIG", "SET", "maxmemory", "1");
      const [one, two, release] = [
        acquire(session, "one"),
        acquire(session, "two"),
        session.release("mine", ALICE),
      ];
      await Promise.all([
        expectFault(one, "BACKEND_OUT_OF_MEMORY"),
        expectFault(two, "BACKEND_OUT_OF_MEMORY"),
      ]);
      expect(await release).toBe("released");
      await redisServer.cli("CONFIG", "SET", "maxmemory", "0");
    });
  },
);

await describeWithServer("redis-7", "operations of one turn", () => {
  describe("keep their order", () => {
    test("a release right after its acquire leaves no lock", async ({ server, inService }) => {
      const session = await inService(await server());
      for (let round = 0; round < 20; round++) {
        const granted = acquire(session, "k");
        const released = session.release("k", ALICE);
        expect((await granted).kind).toBe("granted");
        expect(await released).toBe("released");
        expect((await session.inspect("k")).lock).toBeUndefined();
      }
    });

    test("an inspect does not overtake an earlier acquire", async ({ server, inService }) => {
      const session = await inService(await server());
      const granted = [acquire(session, "k"), acquire(session, "l")];
      const found = session.inspect("l");
      await Promise.all(granted);
      expect((await found).lock?.owner).toBe(ALICE);
    });
  });
});
