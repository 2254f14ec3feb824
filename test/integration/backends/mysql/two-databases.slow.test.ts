/** Clients that use different databases on one server, as two services of one company do. */
import { expect } from "vitest";
import { mysql, type MysqlBackendOptions } from "../../../../src/backends/mysql.js";
import type { Locker } from "../../../../src/index.js";
import type { Finding } from "../../../../src/core/store/backend.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { tryWithDetails } from "../../../support/try-with-details.js";
import { test } from "./kit.js";

await describeWithServers(
  ["mariadb", { nightly: "mysql-8.4" }, "mysql-9"],
  "two databases of one server",
  (product) => {
    test("share one lock table, unless a client names its own", async ({ mysqlServer, pool, locker }) => {
      const server = await mysqlServer(product);
      await pool(server).query("CREATE DATABASE orders");
      const over = (database: string, options: MysqlBackendOptions = {}): Locker =>
        locker({ backends: [mysql(pool(inDatabase(server, database)), options)], waitMs: 0 });
      const lease = await over("test").acquire("job", { keepAlive: true });

      const refused = await over("orders")
        .acquire("job")
        .catch((error: unknown) => error);
      expect(refused).toMatchObject({ code: "DEPLOYMENT_MISMATCH" });
      expect(String(refused)).toContain('"test.quorum_lock"');
      expect(String(refused)).toContain('"orders.quorum_lock"');

      const same = over("orders", { table: "test.quorum_lock" });
      expect(await tryWithDetails(same, "job")).toMatchObject({ acquired: false });
      expect(await over("orders", { table: "orders.quorum_lock" }).acquire("job")).toBeDefined();
      // Once the table exists, its clients needn't name it.
      expect(await over("orders").acquire("other")).toBeDefined();
      await lease.release();
    });

    test("aren't confused by a client that has switched with USE", async ({ mysqlServer, pool, locker }) => {
      const server = await mysqlServer(product);
      const connection = await pool(server).getConnection();
      await connection.query("CREATE DATABASE orders");
      await connection.query("USE orders");
      const switchingTo = (database: string) =>
        pool(server).on("connection", (each) => void each.query(`USE ${database}`));
      const lock = (...backend: Parameters<typeof mysql>) =>
        locker({ backends: [mysql(...backend)], waitMs: 0 }).withLock("job", () => "ran");

      for (const client of [connection, switchingTo("orders")])
        await expect(lock(client)).rejects.toThrow("has selected the database orders");
      const unused = switchingTo("test");
      expect(await lock(unused)).toBe("ran");
      expect(unused.pool).toHaveProperty("_freeConnections.length", 0);
      expect(await lock(switchingTo("orders"), { table: "test.quorum_lock" })).toBe("ran");
    });

    test("refuse such a client once it answers, if it was busy at first", async ({
      mysqlServer,
      pool,
      locker,
    }) => {
      const users = pool(await mysqlServer(product));
      const [connection, blocker] = [await users.getConnection(), await users.getConnection()];
      await connection.query("CREATE DATABASE orders");
      await connection.query("USE orders");
      await blocker.query("DO GET_LOCK('busy', 0)");
      const busy = connection.query("DO GET_LOCK('busy', 60)");
      const locks = locker({ backends: [mysql(connection)], waitMs: 0 });
      await locks.withLock("warm-up", () => undefined);

      await blocker.query("DO RELEASE_LOCK('busy')");
      await busy;
      // This queues behind our question.
      await connection.ping();
      await expect(locks.acquire("job")).rejects.toThrow("has selected the database orders");
    });

    test("have one table while it moves to a database of its own, as the refusal says", async ({
      mysqlServer,
      pool,
      locker,
    }) => {
      const server = await mysqlServer(product);
      const administrator = pool(server);
      await administrator.query("CREATE USER app@'%'");
      await administrator.query("GRANT ALL ON test.* TO app@'%'");
      const url = server.url.replace(/\/\/[^@]*@/, "//app@");
      const over = (options: MysqlBackendOptions): Locker =>
        locker({ backends: [mysql(pool({ url }), options)], waitMs: 0 });
      const [old, moved] = [{}, { table: "quorum_lock.quorum_lock" }];
      await over(old).acquire("job", { ttlMs: 30_000, keepAlive: false });
      const refusal = async (options: MysqlBackendOptions): Promise<Error> =>
        (await over(options)
          .acquire("job")
          .catch((error: unknown) => error)) as Error;

      for (const step of ["GRANT", "RENAME"]) {
        const [, statements = ""] = (await refusal(moved)).message.split(/an administrator can run: /i);
        expect(statements).toContain(step);
        for (const statement of statements.split("; ")) await administrator.query(statement);
      }
      expect(await refusal(moved)).toMatchObject({ code: "LOCK_HELD" });
      expect(await refusal(old)).toMatchObject({ code: "DEPLOYMENT_MISMATCH" });
    });

    test("get a finding for each URL that is refused, and for a table that a restore has brought back", async ({
      mysqlServer,
      pool,
      session,
      ready,
    }) => {
      const server = await mysqlServer(product);
      const administrator = pool(server);
      const [old, moved] = [{}, { table: "locks.quorum_lock" }];
      const findings = async (options: MysqlBackendOptions): Promise<readonly Finding[]> => {
        const health = await session(mysql(pool(server), options)).checkHealth();
        return health.findings.filter(({ topic }) => topic === "storage");
      };
      await ready(server);
      await administrator.query("CREATE TABLE customers (id INT)");

      const early = await findings(moved);
      expect(early).toMatchObject([
        { level: "problem", text: expect.stringContaining("still in test.quorum_lock") },
      ]);
      for (const statement of early[0]?.remedy?.split("; ") ?? []) await administrator.query(statement);
      expect(await findings(moved)).toMatchObject([{ level: "good" }]);
      expect(await findings(old)).toMatchObject([
        { level: "problem", remedy: expect.stringContaining('"locks.quorum_lock"') },
      ]);

      await administrator.query("CREATE TABLE test.quorum_lock LIKE locks.quorum_lock");
      expect(await findings(moved)).toMatchObject([
        { level: "good" },
        { level: "warning", text: expect.stringContaining("`test`.`quorum_lock`") },
      ]);

      // Another deployment, which names its table, is nothing to warn of.
      await administrator.query("DROP TABLE customers");
      expect(await findings({ table: "test.quorum_lock" })).toMatchObject([{ level: "good" }]);
      expect(await findings(old)).toMatchObject([{ level: "good" }]);
    });

    test("are not needed beforehand: the database of the option table is created", async ({
      mysqlServer,
      pool,
      locker,
    }) => {
      const backend = mysql(pool(await mysqlServer(product)), { table: "quorum_lock.quorum_lock" });
      expect(await locker({ backends: [backend] }).acquire("job")).toMatchObject({ key: "job" });
    });

    test("get one table even if their clients start at the same moment", async ({
      mysqlServer,
      pool,
      session,
    }) => {
      const server = await mysqlServer(product);
      const databases = Array.from({ length: 6 }, (_, i) => `service_${i}`);
      for (const each of databases) await pool(server).query(`CREATE DATABASE ${each}`);
      await Promise.allSettled(
        databases.map((each) => session(mysql(pool(inDatabase(server, each)))).status()),
      );
      const [tables] = await pool(server).query(
        "SELECT TABLE_SCHEMA FROM information_schema.TABLES WHERE TABLE_NAME = 'quorum_lock'",
      );
      expect(tables).toHaveLength(1);
    });
  },
);

function inDatabase({ url }: RunningServer, database: string): { readonly url: string } {
  return { url: url.replace(/\/test$/, `/${database}`) };
}
