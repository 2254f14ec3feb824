/** What `check` says about the settings behind `durable: true`. */
import { Redis } from "ioredis";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { test } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";

await describeWithServers(["redis-7", "valkey-8"], "a durable backend", (serverName) => {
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

  test("is rejected for its appendfsync, whatever the client's replyMapping", async ({
    server,
    session,
    after,
  }) => {
    const { port } = await server({ server: serverName, appendOnly: "everysec" });
    const client = new Redis({ port, host: "127.0.0.1", replyMapping: "resp3" });
    after(() => client.disconnect());

    const { findings } = await session(redis(client, { durable: true })).checkHealth();
    expect(findings.find(({ topic }) => topic === "durability")).toMatchObject({ level: "problem" });
  });
});
