/** Trouble with one key, or for a moment, doesn't stop the other locks of a host. */
import { expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { eventually } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

const nothing = (): void => undefined;

await describeWithServer("postgres", "free keys are still granted", () => {
  test(
    "while a handler keeps trying a key whose row an operator has locked",
    { tags: ["nightly"] },
    async ({ postgresServer, admin, pool, locker, after }) => {
      const server = await postgresServer();
      const host = locker({ backends: [postgres(pool(server))] });
      host.on("warning", nothing);
      await host.withLock("cache", nothing);
      const operator = await admin(server);
      await operator.query("BEGIN");
      expect((await operator.query("DELETE FROM quorum_lock WHERE key = 'cache'")).rowCount).toBe(1);

      let failed = 0;
      const handler = setInterval(() => void host.tryWithLock("cache", nothing).catch(() => failed++), 100);
      after(() => clearInterval(handler));
      for (const count of [50, 100, 150])
        await eventually(`${count} tries have failed`, async () => failed >= count);

      for (let i = 0; i < 20; i++)
        expect(await host.withLock(`order:${i}`, { waitMs: 5_000 }, () => i)).toBe(i);
    },
  );

  test("after a stall in which a hundred calls for one key were aborted", async ({
    postgresServer,
    proxyTo,
    pool,
    locker,
  }) => {
    const server = await postgresServer();
    const proxy = await proxyTo(server);
    const host = locker({
      backends: [postgres(pool({ url: server.url.replace(`:${server.port}`, `:${proxy.port}`) }))],
    });
    host.on("warning", nothing);
    await host.withLock("cache", nothing);

    proxy.cut();
    const abort = new AbortController();
    const calls = Array.from({ length: 100 }, () =>
      host.tryWithLock("cache", { signal: abort.signal }, nothing),
    );
    abort.abort();
    await Promise.allSettled(calls);
    const before = proxy.requests;
    proxy.heal();

    // PostgreSQL releases a key once per round trip, so a release for each call would take a hundred.
    expect(await host.withLock("cache", () => "granted")).toBe("granted");
    await host.close();
    expect(proxy.requests - before).toBeLessThan(30);
  });
});
