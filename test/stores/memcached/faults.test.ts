/**
 * Faults between a locker and a real memcached. Each gives a coded error in time that names backend and
 * cause.
 */
import { createServer } from "node:net";
import type { Client } from "memjs";
import { expect } from "vitest";
import { memcached } from "../../../src/backends/memcached.js";
import {
  acquire,
  ALICE,
  BOB,
  eventualFault,
  eventually,
  expectFault,
  grant,
  putInService,
  timed,
} from "../../tools/kit.ts";
import { freePort } from "../../tools/servers/free-port.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { textCall } from "../../tools/servers/text-call.ts";
import { MEMCACHEDS, test, TTL_MS } from "./kit.ts";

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

for (const name of MEMCACHEDS) {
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

    test("flush_all puts the backend into quarantine", async ({ server, inService }) => {
      const running = await server(name);
      const session = await inService(running);
      const before = await session.status();
      await grant(session, "k", MORE);
      await say(running, "flush_all\r\n", "OK\r\n");
      const reply = await acquire(session, "k", { ...MORE, owner: BOB });
      expect(reply.kind).toBe("quarantined");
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

await describeWithServer("memcached-1.6.38", "a memcached that cannot be reached or used", () => {
  test("servers with -C or -B ascii are refused", async ({ server, client, session }) => {
    const without = session(memcached(client(await server("memcached-1.6.38", { args: ["-C"] }))));
    await expectFault(putInService(without), "BACKEND_UNSUPPORTED", /-C/);
    const text = session(memcached(client(await server("memcached-1.6.38", { args: ["-B", "ascii"] }))));
    const { error } = await timed(acquire(text, "k"));
    expect((error as { code: string }).code).toBe("BACKEND_NOT_CONNECTED");
  });

  test("a missing or wrong password is reported", async ({ client, session, after }) => {
    // Debian's server cannot be started with -S without SASL plugins; this one refuses as memcached does.
    const guarded = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.on("data", (request) => {
        const refusal = Buffer.alloc(24);
        refusal.writeUInt8(0x81, 0);
        request.copy(refusal, 1, 1, 2);
        refusal.writeUInt16BE(0x20, 6);
        request.copy(refusal, 12, 12, 16);
        socket.write(refusal);
      });
    });
    const port = await freePort();
    await new Promise<void>((resolve) => guarded.listen(port, "127.0.0.1", resolve));
    after(() => guarded.close());
    for (const who of [{}, { username: "locks", password: "wrong" }]) {
      const refused = acquire(session(memcached(client({ port }, who))), "k");
      const error = await expectFault(refused, "BACKEND_AUTH", /username or password/);
      expect(error.effect).toBe("none");
    }
  });

  test("keys cannot be listed", async ({ server, inService }) => {
    const session = await inService(await server("memcached-1.6.38"));
    const list = session.list({ prefix: "", cursor: undefined, pageSize: 10 });
    await expectFault(list, "BACKEND_UNSUPPORTED", /cannot be listed/);
  });

  test("the health check finds nothing wrong with the recommended options", async ({ server, inService }) => {
    const good = await inService(await server("memcached-1.6.38", { args: ["-M", "-F"] }));
    const { server: version, findings, wallMs } = await good.checkHealth();
    expect(version).toBe("memcached 1.6.38");
    expect(findings.map(({ level }) => level)).toEqual(findings.map(() => "good"));
    expect(Math.abs((wallMs ?? 0) - Date.now())).toBeLessThan(5_000);
  });
});
