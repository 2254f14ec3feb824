/** The tests of `scripts.test.ts` that `nightly/versions.test.ts` repeats on other servers. */
import { raise as confirm } from "../../../src/testing/conformance/stage.js";
import { describe, expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import type { BackendSession } from "../../../src/core/store/backend.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { acquire, ALICE, BOB, grant, proposal, putInService, test } from "../../tools/kit.js";

export async function describeScripts(name: ServerName): Promise<void> {
  await describeWithServer(name, "the scripts", (serverName) => {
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
}

export async function describeWaitQueue(name: ServerName): Promise<void> {
  await describeWithServer(name, "the wait queue of a lock", (serverName) => {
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
}
