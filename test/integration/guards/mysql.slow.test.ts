import { sql as drizzleSql } from "drizzle-orm";
import { int, mysqlTable } from "drizzle-orm/mysql-core";
import { drizzle } from "drizzle-orm/mysql2";
import { Kysely, MysqlDialect, sql as kyselySql } from "kysely";
import mysql from "mysql2/promise";
import callbackMysql from "mysql2";
import oldestMysql from "mysql2-3.0";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { NoTransactionError } from "../../../src/core/errors/errors.js";
import {
  checkMysqlToken,
  mysqlGuard,
  mysqlMarksSchema,
  type MysqlQueryable,
} from "../../../src/guard/mysql.js";
import { isLockLost } from "../../../src/index.js";
import { loseLease } from "../../../src/testing/index.js";
import { describeWithServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { isMariadb, startMysql } from "../../support/servers/start-sql.js";
import { watchedLocker } from "./ended-lease.js";
import { checkInMysql, DATA_TABLES, NEEDS_TABLE, settled, testSqlGuard } from "./sql.js";
import { mysqlDriver, testGuardedTransaction } from "./transaction.cases.js";

const LEVELS = ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] as const;
/** After a deadlock or a change since the snapshot the transaction has to run again. */
const RETRYABLE = new Set(["ER_LOCK_DEADLOCK", "ROLLED_BACK"]);

/** What is left of a result in an ORM that hides the server's status. */
const onlyRows = ([rows]: readonly unknown[]): unknown => (Array.isArray(rows) ? rows : []);

const ROUTES: Readonly<Record<string, (connection: mysql.Connection) => MysqlQueryable>> = {
  "the driver": (connection) => connection,
  "an ORM that hides the server's status": (connection) => ({
    query: (sql) => connection.query(sql).then(onlyRows),
  }),
};
const preparing = (connection: mysql.Connection): MysqlQueryable => ({
  query: (sql) => connection.execute(sql).then(onlyRows),
});

const LATE = { code: "NO_TRANSACTION", message: expect.stringContaining("the first statement") as string };

await describeWithServers(
  [{ nightly: "mariadb" }, "mariadb-11.8", "mysql-8.4", "mysql-9"],
  "checkMysqlToken",
  (name) => {
    let server: RunningServer;
    let pool: mysql.Pool;
    const opened: mysql.Connection[] = [];
    beforeAll(async () => {
      server = await startMysql(name, { args: ["--innodb-flush-log-at-trx-commit=2"] });
      pool = mysql.createPool({ uri: server.url, connectionLimit: 2 });
      await pool.query(mysqlMarksSchema());
      for (const sql of DATA_TABLES) await pool.query(sql);
    });
    afterEach(async () => {
      await Promise.all(opened.splice(0).map((connection) => connection.end().catch(() => undefined)));
    });
    afterAll(async () => {
      await pool?.end();
      await server?.stop();
    });

    async function connect(options: mysql.ConnectionOptions = {}): Promise<mysql.Connection> {
      const connection = await mysql.createConnection({ uri: server.url, ...options });
      connection.on("error", () => undefined);
      opened.push(connection);
      return connection;
    }

    const { markOf, inTransaction } = testSqlGuard<mysql.Connection>({
      name: "checkMysqlToken",
      levels: LEVELS,
      holderWrites: 120,
      guard: checkInMysql,
      connect,
      oddConnections: async () => {
        const connection = await connect({ charset: "latin1_swedish_ci" });
        await connection.query("SET SESSION sql_mode = 'NO_BACKSLASH_ESCAPES,ANSI_QUOTES'");
        const limited = await connect();
        await limited.query("SET SESSION sql_select_limit = 1, sql_safe_updates = 1");
        return [connection, limited];
      },
      destroy: (connection) => connection.destroy(),
      begin: async (connection, level) => {
        await connection.query(`SET TRANSACTION ISOLATION LEVEL ${level}`);
        await connection.query("START TRANSACTION");
      },
      rows: async (sql, connection) => (await (connection ?? pool).query(sql))[0] as { token: string }[],
      keyIs: (key) => `k = x'${Buffer.from(key).toString("hex")}'`,
      isRetryable: (error) => RETRYABLE.has(Reflect.get(Object(error), "code")),
      waiting,
      oldSnapshot(level, firstStatement) {
        // Only this server has innodb_snapshot_isolation on by default. The others lock the newest version of
        // a row.
        if (name !== "mariadb-11.8") return undefined;
        const hasSnapshot =
          level === "SERIALIZABLE" || (level === "REPEATABLE READ" && firstStatement === "read");
        return hasSnapshot ? "ROLLED_BACK" : undefined;
      },
      firstMarksCollide: true,
      defaultSchema: "test",
      otherSchema: { table: "locks.my_marks", quoted: "locks.my_marks", create: "CREATE DATABASE locks" },
    });

    describe("a guarded transaction", () =>
      testGuardedTransaction(mysqlDriver(callbackMysql, "promises"), () => server.url));

    test("a user with access to a second database must name its table, even if it can't see another", async ({
      onTestFinished,
    }) => {
      for (const service of ["shop", "billing"]) {
        await pool.query(`CREATE DATABASE ${service}`);
        await pool.query(`CREATE USER ${service} IDENTIFIED BY 'Secret-1'`);
        await pool.query(`GRANT ALL ON ${service}.* TO ${service}`);
      }
      const open = (service: string): mysql.Pool => {
        const own = mysql.createPool(`mysql://${service}:Secret-1@127.0.0.1:${server.port}/${service}`);
        onTestFinished(() => own.end());
        return own;
      };
      const [shop, stale] = [mysqlGuard(open("shop")), { key: "account:7", token: 33 }];
      await shop.createTable();
      await shop.query({ ...stale, token: 34 }, "DO 1");
      await pool.query("CREATE TABLE shop.accounts (balance int)");
      await pool.query("GRANT UPDATE ON shop.accounts TO billing");

      const billing = open("billing");
      await expect(mysqlGuard(billing).createTable()).rejects.toMatchObject(NEEDS_TABLE);
      // A migration creates the second table anyway.
      await billing.query(mysqlMarksSchema());
      await expect(mysqlGuard(billing).createTable()).rejects.toMatchObject(NEEDS_TABLE);
      await expect(mysqlGuard(billing).query(stale, "DO 1")).rejects.toMatchObject(NEEDS_TABLE);
      for (const options of [undefined, {}, { table: "quorum_lock_marks" }]) {
        await expect(checkMysqlToken(billing, stale, options as never)).rejects.toMatchObject({
          code: "INVALID_OPTION",
          option: "table",
          message: expect.stringContaining("with its database"),
        });
      }

      const table = "shop.quorum_lock_marks";
      await pool.query(`GRANT SELECT, INSERT, UPDATE ON ${table} TO billing`);
      await mysqlGuard(billing, { table }).createTable();
      await expect(mysqlGuard(billing, { table }).query(stale, "DO 1")).rejects.toMatchObject({
        highest: 34,
      });

      // The check needs no further privilege either.
      const connection = await connect({ uri: `mysql://billing:Secret-1@127.0.0.1:${server.port}/billing` });
      await connection.query("START TRANSACTION");
      await checkMysqlToken(connection, { ...stale, token: 35 }, { table });
      await connection.query("COMMIT");
    });

    test("an empty database named test, which a stock MariaDB shows to everyone, is no second database", async ({
      onTestFinished,
    }) => {
      const stock = await startMysql(name, {});
      onTestFinished(() => stock.stop());
      const admin = await connect({ uri: stock.url });
      await admin.query("CREATE DATABASE app");
      const app = mysql.createPool({ uri: stock.url.replace(/\/test\b(?!.*\/)/, "/app") });
      onTestFinished(() => app.end());

      await mysqlGuard(app).createTable();
      await admin.query("CREATE TABLE test.accounts (balance int)");
      await expect(mysqlGuard(app).createTable()).rejects.toMatchObject(NEEDS_TABLE);
    });

    // Only MariaDB can prepare a SAVEPOINT.
    const routes = isMariadb(name) ? { ...ROUTES, "an ORM that prepares": preparing } : ROUTES;

    describe.for(Object.entries(routes))("through %s", ([route, wrap]) => {
      test.for(LEVELS)("a late check is refused under %s, and the retry passes", async (level) => {
        const [lease, connection] = [{ key: `${route} late ${level}`, token: 1 }, await connect()];
        const check = () => checkInMysql(wrap(connection), lease);
        const send = (...statements: string[]) => Promise.all(statements.map((sql) => connection.query(sql)));
        const begin = (start = "START TRANSACTION") =>
          send(`SET TRANSACTION ISOLATION LEVEL ${level}`, start);
        const earlierWork: Readonly<Record<string, () => Promise<unknown>>> = {
          "a read": () => send("SELECT COUNT(*) FROM data"),
          "a locking read": () => send("SELECT n FROM data WHERE id = 66 FOR UPDATE"),
          "a write": () => send("INSERT INTO data VALUES (66, 0, 0)"),
          "a write of no rows": () => send("UPDATE data SET n = 0 WHERE id = -1"),
          "a read outside a nested transaction": () => send("SELECT COUNT(*) FROM data", "SAVEPOINT nested"),
          "another check": check,
        };

        // One connection runs them all, as in a pool, so its counts have a history.
        for (const [what, work] of Object.entries(earlierWork)) {
          await begin();
          await work();
          await expect(check(), what).rejects.toMatchObject(LATE);
          await send("ROLLBACK");

          await begin();
          await check();
          await send("COMMIT");
        }
        await begin("START TRANSACTION WITH CONSISTENT SNAPSHOT");
        await expect(check()).rejects.toMatchObject(LATE);
      });

      test("a check passes after statements that use no table", async () => {
        const connection = await begun();
        for (const sql of ["SET @user = 7", "SELECT 1", "SAVEPOINT mine"]) await connection.query(sql);
        await checkInMysql(wrap(connection), { key: `${route} no table`, token: 1 });
      });
    });

    test("a late check undoes neither the caller's write nor its savepoint", async () => {
      const connection = await begun();
      await connection.query("INSERT INTO data VALUES (66, 0, 0)");
      await connection.query("SAVEPOINT mine");
      await expect(checkInMysql(connection, { key: "undoes", token: 1 })).rejects.toMatchObject(LATE);
      await connection.query("RELEASE SAVEPOINT mine");
      expect((await connection.query("SELECT id FROM data WHERE id = 66"))[0]).toEqual([{ id: 66 }]);
    });

    test.runIf(!isMariadb(name))("an ORM that prepares is told to use the text protocol", async () => {
      await expect(
        checkInMysql(preparing(await begun()), { key: "prepares", token: 1 }),
      ).rejects.toMatchObject({
        code: "NO_TRANSACTION",
        message: expect.stringContaining("useTextProtocol: true"),
      });
    });

    test.for(isMariadb(name) ? ["MyISAM", "Aria"] : ["MyISAM"])(
      "a table of marks in %s is refused, until the error's statement has converted it",
      async (engine) => {
        const [table, lease] = [`test.marks_in_${engine.toLowerCase()}`, { key: "k", token: 1 }];
        await pool.query(mysqlMarksSchema({ table }).replace("InnoDB", engine));
        const connection = await begun();
        const error = await settled(checkInMysql(connection, lease, { table }));
        expect(error).toMatchObject({ code: "INVALID_OPTION", message: expect.stringContaining(engine) });

        await connection.query("ROLLBACK");
        await connection.query(/ALTER .*/.exec(String(error))?.[0] ?? "");
        await connection.query("START TRANSACTION");
        await checkInMysql(connection, lease, { table });
      },
    );

    async function begun(): Promise<mysql.Connection> {
      const connection = await connect();
      await connection.query("START TRANSACTION");
      return connection;
    }

    describe.for(Object.entries(routes))("as the first statement, through %s", ([route, wrap]) => {
      test.for(["a new key", "a known key", "a key that it has to wait for"])(
        "the check of %s leaves its mark locked, and no snapshot",
        async (what) => {
          const [lease, connection, rival] = [
            { key: `${route} ${what}`, token: 1 },
            await begun(),
            await begun(),
          ];
          const hasToWait = what === "a key that it has to wait for";
          await pool.query("REPLACE INTO data VALUES (88, 0, 0)");
          if (what !== "a new key") await inTransaction(lease);
          if (hasToWait) await checkInMysql(rival, lease);
          const check = checkInMysql(wrap(connection), { ...lease, token: 2 });
          if (hasToWait) await waiting(connection).then(() => rival.query("COMMIT"));
          await check;

          await pool.query("UPDATE data SET n = 1 WHERE id = 88");
          expect((await connection.query("SELECT n FROM data WHERE id = 88"))[0]).toEqual([{ n: 1 }]);
          await expect(
            pool.query("SELECT 1 FROM quorum_lock_marks WHERE k = ? FOR UPDATE NOWAIT", [lease.key]),
          ).rejects.toThrow(/NOWAIT|Lock wait timeout/);
          await connection.query("COMMIT");
          expect(await markOf(lease.key)).toBe(2);
        },
      );
    });

    describe.for(Object.entries(ROUTES))("beside other work, through %s", ([route, wrap]) => {
      test.for(["one key", "a key each"])("parallel first uses of %s all commit", async (what) => {
        const connections = await Promise.all(Array.from({ length: 5 }, () => connect()));
        for (let round = 0; round < 20; round++) {
          const keyOf = (i: number): string => `${route} parallel ${round} ${what === "one key" ? "" : i}`;
          await Promise.all(
            connections.map((each, i) =>
              inTransaction({ key: keyOf(i), token: 1 }, wrap(each) as mysql.Connection),
            ),
          );
        }
      });

      test.for([0, 1, 2, 3, 4, 5])(
        "a write before statement %i of the check fails the check",
        async (position) => {
          const connection = await begun();
          let sent = 0;
          const shared = {
            async query(sql: string): Promise<unknown> {
              if (sent++ === position) await connection.query("INSERT INTO data VALUES (99, 0, 0)");
              return wrap(connection).query(sql);
            },
          };
          await expect(checkInMysql(shared, { key: `${route} shared`, token: 1 })).rejects.toMatchObject({
            code: "NO_TRANSACTION",
          });
          await connection.query("ROLLBACK");
        },
      );
    });

    test("a late check doesn't pass through a wrapper that turns errors into empty results", async () => {
      const [lease, connection, rival] = [{ key: "swallowed", token: 1 }, await begun(), await begun()];
      await checkInMysql(rival, lease);
      await connection.query("SET SESSION innodb_lock_wait_timeout = 0");
      await connection.query("SELECT COUNT(*) FROM data");
      // The statement that times out is rolled back, which the server counts too.
      const wrapper = { query: (sql: string) => connection.query(sql).catch(() => []) };
      await expect(checkInMysql(wrapper, lease)).rejects.toThrow("doesn't confirm");
    });

    test.runIf(isMariadb(name))(
      "a snapshot that MariaDB refuses is reported as a rejection, but not as a lost lock",
      async () => {
        const [{ locker, rejections }, connection] = [watchedLocker(), await connect()];
        await connection.query("SET SESSION innodb_snapshot_isolation = ON");
        await connection.query("START TRANSACTION WITH CONSISTENT SNAPSHOT");
        await inTransaction({ key: "reported", token: 1 });
        const error = await settled(checkInMysql(connection, await locker.acquire("reported")));
        expect([isLockLost(error), rejections]).toMatchObject([false, [{ code: "ROLLED_BACK" }]]);
      },
    );

    test("a key's rows keep their stored format", async () => {
      await pool.query(mysqlMarksSchema({ table: "format" }));
      const db = mysqlGuard(pool, { table: "test.format" });
      for (const token of [5, 5, 5]) await db.query({ key: "abc", token }, "DO 1");
      expect((await pool.query("SELECT HEX(k) AS k, token FROM format ORDER BY 1"))[0]).toEqual([
        { k: "616263", token: 5 },
        { k: "FFBA7816BF8F01CFEA414140DE5DAE2223B00361A396177A9CB410FF61F20015AD", token: 7 },
      ]);
    });

    test.for<[string, (tx: mysql.Pool, sql: string) => Promise<unknown>]>([
      ["Drizzle", async (tx, sql) => drizzle({ client: tx }).execute(drizzleSql.raw(sql))],
      [
        "Kysely",
        (tx, sql) => kyselySql.raw(sql).execute(new Kysely({ dialect: new MysqlDialect({ pool: tx.pool }) })),
      ],
    ])("%s runs on a guard's tx, and doesn't hide a rollback", async ([key, run]) => {
      const db = mysqlGuard(pool, { table: "test.quorum_lock_marks" });
      const lease = await watchedLocker().locker.acquire(key);
      await db.transaction(lease, (tx) => run(tx, "REPLACE INTO data VALUES (77, 1, 0)"));
      const lost = db.transaction(lease, async (tx) => {
        await run(tx, "REPLACE INTO data VALUES (77, 2, 0)");
        await loseLease(lease);
        await run(tx, "DO 1");
      });
      await expect(lost).rejects.toMatchObject({ code: "ROLLED_BACK" });
      expect((await pool.query("SELECT n FROM data WHERE id = 77"))[0]).toEqual([{ n: 1 }]);
    });

    test.for<[string, (tx: mysql.Pool) => AsyncIterator<unknown>]>([
      [
        "Drizzle",
        (tx) =>
          drizzle({ client: tx })
            .select()
            .from(mysqlTable("data", { id: int() }))
            .iterator(),
      ],
      [
        "Kysely",
        (tx) =>
          new Kysely<{ data: object }>({ dialect: new MysqlDialect({ pool: tx.pool }) })
            .selectFrom("data")
            .selectAll()
            .stream(),
      ],
    ])("%s's stream on a guard's tx is refused, and nothing commits", async ([orm, streamOn]) => {
      const db = mysqlGuard(pool, { table: "test.quorum_lock_marks" });
      const lease = { key: `${orm} stream`, token: 1 };
      const refused = { code: "INVALID_OPTION", message: expect.stringContaining("a stream") as string };
      let caught: unknown;
      const outcome = db.transaction(lease, async (tx) => {
        caught = await settled(streamOn(tx).next());
      });
      await expect(outcome).rejects.toMatchObject(refused);
      expect([caught, await markOf(lease.key)]).toMatchObject([refused, undefined]);
    });

    test("refuses outside of a transaction", async () => {
      const connection = await connect();
      for (const resource of [connection, pool]) {
        await expect(checkInMysql(resource, { key: "outside", token: 1 })).rejects.toThrow(
          NoTransactionError,
        );
      }
      await connection.query("SET autocommit = 0");
      await checkInMysql(connection, { key: "outside", token: 2 });
      await connection.query("ROLLBACK");
      expect(await markOf("outside")).toBe(undefined);
    });

    test.for(Object.entries(routes))("refuses outside of a transaction through %s", async ([key, wrap]) => {
      const connection = await connect();
      await expect(checkInMysql(wrap(connection), { key, token: 1 })).rejects.toThrow(
        "outside a transaction",
      );
      expect(await markOf(key)).toBe(undefined);

      await connection.query("START TRANSACTION");
      await checkInMysql(wrap(connection), { key, token: 2 });
      await connection.query("COMMIT");
      expect(await markOf(key)).toBe(2);
    });

    test("doesn't take a lost connection for an open transaction", async () => {
      const connection = await connect();
      const orm = {
        async query(sql: string): Promise<unknown> {
          if (sql.startsWith("ROLLBACK TO")) await connection.end();
          return onlyRows(await connection.query(sql));
        },
      };
      await expect(checkInMysql(orm, { key: "lost", token: 1 })).rejects.toThrow(/closed state/);
    });

    test("refuses every token if the mark is too high to be one", async () => {
      await pool.query(mysqlMarksSchema({ table: "odd_marks" }));
      await pool.query(`INSERT INTO odd_marks (k, token) VALUES ('k', ${2n ** 62n})`);
      await expect(
        mysqlGuard(pool, { table: "test.odd_marks" }).query({ key: "k", token: 1 }, "DO 1"),
      ).rejects.toMatchObject({
        code: "MARK_CORRUPT",
      });
    });

    test.for([
      ["the newest mysql2", callbackMysql],
      ["the oldest mysql2", oldestMysql as unknown as typeof callbackMysql],
    ] as const)(
      "guards with %s, with callbacks and with promises",
      async ([key, driver], { onTestFinished }) => {
        const [connection, ownPool] = [driver.createConnection(server.url), driver.createPool(server.url)];
        onTestFinished(
          async () => void (await Promise.all([connection.promise().end(), ownPool.promise().end()])),
        );

        await expect(checkInMysql(connection, { key, token: 1 })).rejects.toThrow(NoTransactionError);
        await mysqlGuard(ownPool, { table: "test.quorum_lock_marks" }).query({ key, token: 3 }, "DO 1");
        for (const tx of [connection, connection.promise()]) {
          await connection.promise().query("START TRANSACTION");
          await checkInMysql(tx, { key, token: 3 });
          await expect(checkInMysql(tx, { key, token: 2 })).rejects.toMatchObject({
            code: "STALE_TOKEN",
            highest: 3,
          });
          await connection.promise().query("ROLLBACK");
        }
      },
    );

    test.for([{ nestTables: true }, { typeCast: false }, { charset: "binary" }])(
      "recognizes a stale token with %j",
      async (options) => {
        const connection = await connect(options);
        await inTransaction({ key: "settings", token: 2 }, connection);
        await expect(inTransaction({ key: "settings", token: 1 }, connection)).rejects.toMatchObject({
          code: "STALE_TOKEN",
          highest: 2,
        });
      },
    );

    test.runIf(isMariadb(name))(
      "after a read, snapshot isolation rolls back, and the retry as stale",
      async () => {
        const older = await connect();
        const lease = { key: "snapshot", token: 1 };
        await inTransaction(lease);
        await older.query("SET SESSION innodb_snapshot_isolation = ON");
        const afterRead = async (meanwhile?: () => unknown): Promise<unknown> => {
          await older.query("START TRANSACTION");
          await older.query("SELECT COUNT(*) FROM quorum_lock_marks");
          await meanwhile?.();
          return settled(checkInMysql(older, lease).finally(() => older.query("ROLLBACK")));
        };

        expect(await afterRead(() => inTransaction({ ...lease, token: 2 }))).toMatchObject({
          code: "ROLLED_BACK",
          cause: { errno: 1020 },
        });
        expect(await afterRead()).toMatchObject({ code: "STALE_TOKEN", highest: 2 });
      },
    );

    test("a suspended holder blocks newer ones for a bounded time, and the error's query finds it", async () => {
      const [suspended, newer] = [await connect(), await connect()];
      await suspended.query("START TRANSACTION");
      await checkInMysql(suspended, { key: "locked", token: 1 });
      // MySQL ignores `waitMs`.
      const ownSeconds = isMariadb(name) ? 50 : 1;
      await newer.query(`SET SESSION innodb_lock_wait_timeout = ${ownSeconds}`);
      await newer.query("START TRANSACTION");
      const guarded = (): Promise<unknown> =>
        settled(checkInMysql(newer, { key: "locked", token: 2 }, { waitMs: 1000 }));
      const error = await guarded();
      expect(error).toMatchObject({ code: "GUARD_BLOCKED" });
      const [own] = await newer.query("SELECT @@innodb_lock_wait_timeout AS own");
      expect(own).toEqual([{ own: ownSeconds }]);
      await newer.query("SET SESSION innodb_lock_wait_timeout = 0");
      expect(await guarded()).toMatchObject({ code: "GUARD_BLOCKED" });

      await newer.query("SET SESSION innodb_lock_wait_timeout = 50");
      await newer.query("ROLLBACK");
      await newer.query("START TRANSACTION");
      const retry = checkInMysql(newer, { key: "locked", token: 2 }, { waitMs: 50_000 });
      await waiting(newer);
      const [waits] = await pool.query(/SELECT .*/.exec(String(error))?.[0] ?? "");
      expect(waits).toMatchObject([{ blocking_pid: suspended.threadId }]);
      await suspended.query("ROLLBACK");
      await retry;
    });

    /**
     * The server updates this table only after 100 ms without a query, so it may still show the previous
     * test's wait.
     */
    async function waiting({ threadId }: mysql.Connection): Promise<void> {
      await expect
        .poll(
          async () => {
            const [rows] = await pool.query(
              "SELECT COUNT(*) AS n FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT' AND trx_mysql_thread_id = ?",
              [threadId],
            );
            return (rows as { n: number }[])[0]?.n;
          },
          { timeout: 5000, interval: 150 },
        )
        .toBe(1);
    }
  },
);
