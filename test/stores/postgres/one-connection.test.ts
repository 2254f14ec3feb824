import { describeWithServer } from "../../tools/servers/needs.ts";
import { startTcpProxy } from "../../tools/servers/tcp-proxy.ts";
import { expectOneConnection, expectRenewalsBesideLockedRows } from "../every/one-connection.ts";
import { test } from "./kit.ts";

await describeWithServer("postgres", "a host on PostgreSQL", () => {
  test("uses one connection for concurrent requests", async ({ postgresServer, ready, after }) => {
    const { url, port } = await postgresServer();
    const proxy = await startTcpProxy({ targetPort: port });
    after(() => proxy.close());
    await expectOneConnection(await ready({ url: url.replace(`:${port}`, `:${proxy.port}`) }), proxy);
  });

  test("renews its leases while it waits for rows that another transaction has locked", async ({ inUse }) => {
    const { session, client } = await inUse();
    await expectRenewalsBesideLockedRows(session, async (keys) => {
      await client.query("BEGIN");
      await client.query("SELECT FROM quorum_lock WHERE key = ANY($1) FOR UPDATE", [keys]);
    });
  });
});
