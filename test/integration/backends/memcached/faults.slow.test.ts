/**
 * Faults between a locker and a real memcached. Each gives a coded error in time that names backend and
 * cause.
 */
import { createServer } from "node:net";
import { Client } from "memjs";
import { afterEach, expect, vi } from "vitest";
import { memcached } from "../../../../src/backends/memcached.js";
import { Connection } from "../../../../src/backends/memcached/connection.js";
import type { MemjsClient } from "../../../../src/backends/memcached/internals.js";
import { STATUS } from "../../../../src/backends/memcached/protocol.js";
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
} from "../../../support/kit.js";
import { describeWithServer, describeWithServers } from "../../../support/servers/needs.js";
import { textCall } from "../../../support/servers/text-call.js";
import { freePort } from "../../../support/servers/free-port.js";
import { test, TTL_MS } from "./kit.js";

const MORE = { ttlMs: TTL_MS };
const OPCODES = { get: 0x00, add: 0x02, replace: 0x03 };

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

await describeWithServers(
  ["memcached-1.6.38", "memcached-1.6.18"],
  "a memcached that hangs, crashes or loses data",
  (name) => {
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

    test("a read notices a flush_all just before its key", async ({ server, inService, after }) => {
      const session = await inService(await server(name));
      await grant(session, "held", MORE);
      // oxlint-disable-next-line typescript/unbound-method -- it is called with its client
      const { get } = Client.prototype;
      const spy = vi.spyOn(Client.prototype, "get");
      after(() => spy.mockRestore());
      spy.mockImplementation(function (this: Client, key, done) {
        if (key.endsWith(":held")) this.flush(() => undefined);
        get.call(this, key, done);
      });

      expect(await session.peekAtKeys(["held"])).toMatchObject({
        kind: "blank",
        records: [{ lock: undefined }],
      });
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
  },
);

await describeWithServer("memcached-1.6.38", "a memcached that cannot be reached or used", () => {
  test("servers with -C or -B ascii are refused", async ({ server, client, session }) => {
    const without = session(memcached(client(await server("memcached-1.6.38", { args: ["-C"] }))));
    await expectFault(putInService(without), "BACKEND_UNSUPPORTED", /-C/);
    const text = session(memcached(client(await server("memcached-1.6.38", { args: ["-B", "ascii"] }))));
    await expectFault(acquire(text, "k"), "BACKEND_UNSUPPORTED", /-B ascii/);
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

await describeWithServer("memcached-1.6.38", "a scripted memjs", () => {
  const memjs = Client.prototype as unknown as MemjsClient;
  const perform = Reflect.get(memjs, "perform");
  afterEach(() => void vi.restoreAllMocks());

  /** Answers these requests in the server's place. */
  function refuse(op: number, key: string, status: number): void {
    vi.spyOn(memjs, "perform").mockImplementation(function (this: MemjsClient, ...call) {
      const [, request, , done] = call;
      if (request[1] !== op || !request.includes(key)) return perform.apply(this, call);
      done?.(null, { header: { status, cas: Buffer.alloc(8) }, val: Buffer.of() });
    });
  }

  test("a refusal is never taken for a free key, a conflict or a clock", async ({ server, inService }) => {
    const opened = await inService(await server("memcached-1.6.38"));
    refuse(OPCODES.get, "ql:k:k", 0x84);
    await expectFault(acquire(opened, "k"), "BACKEND_REFUSED", /request failed \(status 0x84\)/);
    refuse(OPCODES.replace, "ql:meta", 0x82);
    await expectFault(opened.quarantine(), "BACKEND_OUT_OF_MEMORY");

    const stats = vi.spyOn(memjs, "statsWithKey");
    stats.mockImplementation((_, done) => done(null, "", { uptime: "9", pid: "1" }));
    await expectFault(acquire(opened, "k"), "BACKEND_REFUSED", /do not include time/);
    stats.mockImplementation((_, done) => process.nextTick(done, new Error("Unknown command"), "", null));
    await expectFault(acquire(opened, "k"), "BACKEND_DISCONNECTED", /Unknown command/);
  });

  test("the clock of a paused server isn't called wrong, unless it stays behind", async ({
    server,
    client,
    deployment,
    after,
  }) => {
    const store = memcached(client(await server("memcached-1.6.38"))).open(deployment);
    after(() => store.close());
    const isRight = async (): Promise<boolean> => {
      const askedAtMs = Date.now();
      return ((await store.read([], { mayLockForMs: undefined })).wall?.atMostMs ?? 0) >= askedAtMs - 1_000;
    };
    expect(await isRight()).toBe(true);

    // After a pause, memcached answers its backlog before it updates its clock.
    const statsWithKey = Reflect.get(memjs, "statsWithKey");
    vi.spyOn(memjs, "statsWithKey").mockImplementation(function (this: MemjsClient, key, done) {
      statsWithKey.call(this, key, (error, name, stats) => {
        const [time, uptime] = [Number(stats?.["time"]) - 60, Number(stats?.["uptime"]) - 60];
        done(error, name, { ...stats, time: String(time), uptime: String(uptime) });
      });
    });
    expect([await isRight(), await isRight()]).toEqual([true, false]);
  });

  test("a subclass that renames its keys locks the same items as any other client", async ({
    server,
    inService,
    session,
  }) => {
    class Prefixed extends Client {}
    for (const method of ["get", "add", "replace"] as const) {
      Reflect.set(Prefixed.prototype, method, function (this: Client, key: string, ...rest: unknown[]) {
        Reflect.apply(Reflect.get(Client.prototype, method), this, [`app:${key}`, ...rest]);
      });
    }
    const running = await server("memcached-1.6.38");
    await grant(await inService(running), "k");

    const prefixed = new Prefixed([...Client.create(`127.0.0.1:${running.port}`).servers]);
    expect((await acquire(session(memcached(prefixed)), "k", { owner: BOB })).kind).toBe("held");
  });

  test("a server that can't store its id is identified by its incarnation", async ({ server, inService }) => {
    refuse(OPCODES.add, "quorum-lock:server", STATUS.notStored);
    const { identity } = await (await inService(await server("memcached-1.6.38"))).status();
    expect(identity.serverId).toBe(identity.incarnation);
  });

  test("memjs opens no socket of its own after it has given one up", async ({ server, inService }) => {
    const performs = vi.spyOn(memjs, "perform");
    const opened = await inService(await server("memcached-1.6.38"));
    const { servers } = performs.mock.contexts.at(-1) as {
      servers: [{ error(error: Error): void; sock(): void }];
    };
    const connects = vi.spyOn(servers[0], "sock");

    // memjs destroys its socket after an error. Node only announces that later.
    servers[0].error(new Error("a packet that nobody has asked for"));
    await expectFault(acquire(opened, "k"), "BACKEND_DISCONNECTED");
    expect(connects).not.toHaveBeenCalled();
  });

  test("a connection still works when its sequence numbers wrap around", async ({ server, inService }) => {
    const [performs, reads] = [vi.spyOn(memjs, "perform"), vi.spyOn(Connection.prototype, "stats")];
    const opened = await inService(await server("memcached-1.6.38"));
    // After this many requests, memjs's own number would overflow within a few more.
    Object.assign(performs.mock.contexts.at(-1) as object, { seq: 2 ** 31 - 8 });
    (reads.mock.contexts.at(-1) as Connection).sent = 2 ** 30 - 5;

    for (let round = 0; round < 20; round++)
      await Promise.all(["a", "b", "c"].map((key) => grant(opened, `${key}${round}`)));
    expect(new Set(reads.mock.contexts).size).toBe(1);
  });
});
