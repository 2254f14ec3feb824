/** The tests of `durability.test.ts` that `nightly/versions.test.ts` repeats on other servers. */
import { Redis } from "ioredis";
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { redis } from "../../../src/backends/redis.js";
import { test } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";

export async function describeDurability(name: ServerName): Promise<void> {
  await describeWithServer(name, "a durable backend", (serverName) => {
    test("is only approved while the server is known to sync every write", async ({
      server,
      session,
      after,
    }) => {
      const { port } = await server({ server: serverName, appendOnly: "always" });
      const client = new Redis({ port, host: "127.0.0.1" });
      after(() => client.disconnect());
      const opened = session(redis(client, { durable: true }));
      const durability = async (): Promise<unknown> =>
        (await opened.checkHealth()).findings.find(({ topic }) => topic === "durability");
      expect(await durability()).toMatchObject({ level: "good" });

      await client.config("SET", "no-appendfsync-on-rewrite", "yes");
      expect(await durability()).toMatchObject({
        level: "problem",
        text: expect.stringContaining("no-appendfsync-on-rewrite") as unknown,
      });

      await client.acl("SETUSER", "default", "-info");
      expect(await durability()).toMatchObject({ level: "warning" });
    });
  });
}
