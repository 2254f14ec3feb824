/**
 * Faults between a locker and a real memcached. Each gives a coded error in time that names backend and
 * cause.
 */
import { createServer } from "node:net";
import { expect } from "vitest";
import { memcached } from "../../../src/backends/memcached.js";
import { acquire, expectFault, putInService, timed } from "../../tools/kit.ts";
import { freePort } from "../../tools/servers/free-port.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { describeFaults } from "./faults.cases.ts";
import { test } from "./kit.ts";

await describeFaults("memcached-1.6.38");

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
