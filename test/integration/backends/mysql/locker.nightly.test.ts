/** A locker on one server, with each kind of client of mysql2. */
import callbacks from "mysql2";
import promises from "mysql2/promise";
import { expect } from "vitest";
import { mysql, type MysqlLike } from "../../../../src/backends/mysql.js";
import { acquire, eventually, expectCountersDeleted, putInService } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { isMariadb, MYSQL_SERVERS } from "../../../support/servers/start-sql.js";
import { test } from "./kit.js";

await describeWithServers(MYSQL_SERVERS, "a locker over one server", (product) => {
  test("works with every kind of client and any defaults of the server, and leaves the caller's client alone", async ({
    mysqlServer,
    after,
    session,
  }) => {
    const modesOfMariadb = isMariadb(product) ? ",SIMULTANEOUS_ASSIGNMENT,EMPTY_STRING_IS_NULL" : "";
    const server = await mysqlServer(product, [
      "--transaction-isolation=SERIALIZABLE",
      "--autocommit=0",
      `--sql-mode=ANSI_QUOTES,PIPES_AS_CONCAT,NO_BACKSLASH_ESCAPES${modesOfMariadb}`,
      "--default-time-zone=+05:45",
      "--character-set-server=latin1",
    ]);
    const uri = server.url;
    const config = { uri, rowsAsArray: false, typeCast: false, multipleStatements: true, dateStrings: true };
    const core = callbacks.createConnection(config);
    const promised = await promises.createConnection(config);
    const corePool = callbacks.createPool(config);
    const promisedPool = promises.createPool(config);
    const pooled = await promisedPool.getConnection();
    after(() => {
      core.destroy();
      promised.destroy();
      corePool.end();
      pooled.release();
      return promisedPool.end();
    });
    await promised.query("START TRANSACTION");
    await promised.query("CREATE TABLE work (n INT)");
    const flavours: readonly MysqlLike[] = [core, promised, corePool, promisedPool, pooled];
    const listeners = core.eventNames();
    for (const [i, flavour] of flavours.entries()) {
      const opened = session(mysql(flavour));
      await putInService(opened);
      const rounds = await Promise.all(
        Array.from({ length: 20 }, async (_, n) => {
          const owner = n.toString(16).padStart(32, "0");
          return (await acquire(opened, `key-${i}-${n % 4}`, { owner })).kind;
        }),
      );
      expect(rounds.filter((kind) => kind === "granted")).toHaveLength(4);
      expect(rounds.filter((kind) => kind === "held")).toHaveLength(16);
      await opened.close();
    }
    expect(core.eventNames()).toEqual(listeners);
    expect(core.config.connectTimeout).toBe(10_000);
    const [settings] = await promised.query({ sql: "SELECT @@autocommit", rowsAsArray: true });
    expect(String(settings as unknown)).toMatch(/^(0|OFF)$/);
    await eventually("its own connections are gone", async () => {
      const sql = "SELECT id FROM information_schema.PROCESSLIST WHERE user = 'test'";
      const [left] = await promised.query({ sql, rowsAsArray: true });
      return (left as unknown[]).length === 3;
    });
  });

  test("TRUNCATE counts as a data loss", async ({ mysqlServer, pool, ready }) => {
    const server = await mysqlServer(product);
    const session = await ready(server);
    const before = await session.status();
    await pool(server).query("TRUNCATE quorum_lock");
    expect((await acquire(session, "k")).kind).toBe("blank");
    const truncated = await session.status();
    expect(truncated.identity.incarnation).not.toBe(before.identity.incarnation);
  });

  test("counters are deleted after their retention, but never live locks or the metadata record", async ({
    mysqlServer,
    pool,
    ready,
  }) => {
    const server = await mysqlServer(product);
    const session = await ready(server, { deployment: { tokenRetentionMs: 300 } });
    const admin = pool(server);
    await expectCountersDeleted(product, session, async () => {
      const [rows] = await admin.query("SELECT 1 FROM quorum_lock");
      return rows as unknown[];
    });
  });
});
