import { expect } from "vitest";
import { acquire, expectFault, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startTcpProxy } from "../../../support/servers/tcp-proxy.js";
import {
  expectOneConnection,
  expectRenewalsBesideLockedRows,
  expectStalledWriteIsKept,
} from "../every/one-connection.js";
import { test } from "./kit.js";

for (const product of ["mariadb", "mysql-8.4"] as const) {
  await describeWithServer(product, `a host on ${product}`, () => {
    test("uses one connection for concurrent requests", async ({ mysqlServer, ready, after }) => {
      const { url, port } = await mysqlServer(product);
      const proxy = await startTcpProxy({ targetPort: port });
      after(() => proxy.close());
      await expectOneConnection(await ready({ url: url.replace(`:${port}`, `:${proxy.port}`) }), proxy);
    });

    test("renews its leases while it waits for rows that another transaction has locked", async ({
      mysqlServer,
      ready,
      pool,
    }) => {
      const server = await mysqlServer(product);
      const other = await pool(server).getConnection();
      await expectRenewalsBesideLockedRows(await ready(server), async (keys) => {
        await other.query("BEGIN");
        for (const key of keys) await other.query("SELECT 1 FROM quorum_lock WHERE k = ? FOR UPDATE", [key]);
      });
    });

    test("keeps a connection whose write has stalled", async ({ mysqlServer, ready, pool, after }) => {
      const server = await mysqlServer(product);
      const proxy = await startTcpProxy({ targetPort: server.port });
      after(() => proxy.close());
      const session = await ready({ url: server.url.replace(`:${server.port}`, `:${proxy.port}`) });
      const other = await pool(server).getConnection();
      await other.query(
        "CREATE TRIGGER stall BEFORE INSERT ON quorum_lock FOR EACH ROW DO IF(GET_LOCK('stall', 60), RELEASE_LOCK('stall'), 0)",
      );

      await expectStalledWriteIsKept(session, proxy, async () => {
        await other.query("DO GET_LOCK('stall', 0)");
        return () => other.query("DO RELEASE_LOCK('stall')");
      });
    });

    test("doesn't keep waiting to insert into a locked gap", async ({ mysqlServer, ready, pool }) => {
      const server = await mysqlServer(product);
      const session = await ready(server);
      await grant(session, "m");
      const other = await pool(server).getConnection();
      await other.query("BEGIN");
      await other.query("DELETE FROM quorum_lock WHERE k = 'z'");

      for (let i = 0; i < 4; i++) await expectFault(acquire(session, "z"), "BACKEND_BUSY", /locked the row/);
      await grant(session, "a");
      const [waits] = await other.query("SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_waits'");
      expect(waits).toMatchObject([{ Value: "2" }]);
    });
  });
}
