/** A real memcached that loses data, or runs out of memory. */
import type { Client } from "memjs";
import { expect } from "vitest";
import {
  acquire,
  ALICE,
  BOB,
  eventualFault,
  eventually,
  expectFault,
  grant,
  timed,
} from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import type { MemcachedName } from "../../tools/servers/start-memcached.js";
import { textCall } from "../../tools/servers/text-call.js";
import { test, TTL_MS } from "./kit.js";

const MORE = { ttlMs: TTL_MS };

const say = ({ port }: { readonly port: number }, question: string, end: string): Promise<string> =>
  textCall({ port, timeoutMs: 1_000, end }, question);

async function statOf(server: { readonly port: number }, stat: string): Promise<number> {
  const [, value] = new RegExp(`STAT ${stat} (\\d+)`).exec(await say(server, "stats\r\n", "END\r\n")) ?? [];
  return Number(value);
}

/** Writes until the server has evicted an item. */
async function evict(server: { readonly port: number }, filler: Client): Promise<void> {
  const before = await statOf(server, "evictions");
  await eventually("an eviction", async () => {
    const keys = Array.from({ length: 100 }, (_, i) => `filler:${performance.now()}:${i}`);
    await Promise.all(keys.map((key) => filler.set(key, "x".repeat(4_000))));
    return (await statOf(server, "evictions")) > before;
  });
}

export async function describeFaults(name: MemcachedName): Promise<void> {
  await describeWithServer(name, "a memcached that hangs, crashes or loses data", () => {
    test("requests work while a test replaces nextTick, as Jest does", async ({ server, inService }) => {
      const session = await inService(await server(name));
      await grant(session, "before", MORE);
      const { nextTick } = process;
      process.nextTick = () => undefined;
      const asked = timed(acquire(session, "k", MORE));
      // Node's own must work, which Jest leaves alone.
      process.nextTick = nextTick;
      expect((await asked).error).toBeUndefined();
    });

    test("flush_all leaves the backend blank", async ({ server, inService }) => {
      const running = await server(name);
      const session = await inService(running);
      const before = await session.status();
      await grant(session, "k", MORE);
      await say(running, "flush_all\r\n", "OK\r\n");
      const reply = await acquire(session, "k", { ...MORE, owner: BOB });
      expect(reply.kind).toBe("blank");
      expect((await session.status()).identity.incarnation).not.toBe(before.identity.incarnation);
    });

    test("flush_all is noticed even if the metadata record survives it", async ({ server, inService }) => {
      const running = await server(name);
      const session = await inService(running);
      await grant(session, "k", MORE);
      const [, metadata = ""] = (await say(running, "get ql:meta\r\n", "END\r\n")).split("\r\n");
      await say(running, "flush_all\r\n", "OK\r\n");
      await say(running, `set ql:meta 0 0 ${metadata.length}\r\n${metadata}\r\n`, "STORED\r\n");
      expect((await acquire(session, "k", { ...MORE, owner: BOB })).kind).toBe("quarantined");
    });

    test("a forbidden flush_all causes no quarantine", async ({ server, inService }) => {
      const running = await server(name, { args: ["-M", "-F"] });
      const session = await inService(running);
      await say(running, "flush_all\r\n", "not allowed\r\n");
      expect(await statOf(running, "cmd_flush")).toBe(1);
      expect((await acquire(session, "k", MORE)).kind).toBe("granted");
    });

    test("an eviction puts the backend into quarantine", async ({ server, client, inService }) => {
      const running = await server(name, { args: ["--memory-limit=8"] });
      const session = await inService(running);
      await grant(session, "k", MORE);
      expect((await session.status()).kind).toBe("in-service");
      await evict(running, client(running));
      expect(await say(running, "get ql:meta\r\n", "END\r\n"), "the metadata record is there").toContain(
        "ql1",
      );
      const { identity } = await acquire(session, "other", MORE);
      await evict(running, client(running));
      expect(await acquire(session, "other", MORE), "one that evicts all the time").toMatchObject({
        kind: "quarantined",
        identity,
      });
    });

    test("a memcached that is out of memory rejects writes and keeps its locks", async ({
      server,
      client,
      inService,
    }) => {
      const running = await server(name, { args: ["-M", "--memory-limit=8"] });
      const session = await inService(running);
      const token = await grant(session, "k", { ttlMs: 60_000 });
      const filler = client(running);
      for (const size of [4_000, 600, 400, 300, 250, 200, 150, 100, 60, 30]) {
        for (let i = 0; ; i++) {
          const wrote = await Promise.allSettled(
            Array.from({ length: 100 }, (_, j) => filler.set(`filler:${size}:${i}:${j}`, "x".repeat(size))),
          );
          if (wrote.some(({ status }) => status === "rejected")) break;
        }
      }
      expect(await statOf(running, "evictions")).toBe(0);
      await eventualFault(
        () => acquire(session, `other-${performance.now()}`, MORE),
        "BACKEND_OUT_OF_MEMORY",
      );
      const extend = { key: "k", owner: ALICE, ttlMs: 60_000, token: token + 1n, mayHeal: false };
      await expectFault(session.extend(extend), "BACKEND_OUT_OF_MEMORY", /out of memory/);
      expect(await session.inspect("k"), "a write that failed deletes nothing").toMatchObject({
        lock: { owner: ALICE, fence: token },
        counter: token,
      });
      await filler.delete("filler:200:0:0");
    });
  });
}
