import { expect } from "vitest";
import { mysql, mysqlLocksSchema } from "../../../../src/backends/mysql.js";
import { openLocker } from "../../../../src/config/index.js";
import {
  acquire,
  ALICE,
  BOB,
  checkFault,
  eventually,
  expectFault,
  grant,
  IN_TIME_MS,
  putInService,
  timed,
} from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { isMariadb } from "../../../support/servers/start-sql.js";
import { as, test } from "./kit.js";

await describeWithServers(
  [{ nightly: "mariadb" }, "mysql-8.4", "mysql-9"],
  "what a server refuses",
  (product) => {
    test("a read-only request creates no table", async ({ mysqlServer, pool, session }) => {
      const client = pool(await mysqlServer(product));
      expect(await session(mysql(client)).peek()).toEqual({ kind: "blank" });
      expect((await client.query("SHOW TABLES"))[0]).toEqual([]);
    });

    test("a wrong password, an unknown database and a read-only server have their own errors", async ({
      mysqlServer,
      pool,
      ready,
      session,
    }) => {
      const server = await mysqlServer(product);
      const admin = pool(server);
      const held = await ready(server);
      await grant(held, "held");
      await admin.query("CREATE USER locks IDENTIFIED BY 'right'");
      await admin.query("GRANT ALL ON test.* TO locks");
      const wrong = session(mysql(pool(as("locks:wrong", server))));
      const fault = await expectFault(acquire(wrong, "k"), "BACKEND_AUTH", /error 1045/);
      expect(fault.effect).toBe("none");
      const noDatabase = session(mysql(pool({ url: server.url.replace(/test$/, "nothing") })));
      await expectFault(acquire(noDatabase, "k"), "BACKEND_REFUSED", /Unknown database 'nothing'/);
      await admin.query("CREATE USER expired IDENTIFIED BY 'old' PASSWORD EXPIRE");
      await admin.query("CREATE USER locked IDENTIFIED BY 'right' ACCOUNT LOCK");
      await admin.query("GRANT ALL ON test.* TO expired, locked");
      for (const login of ["expired:old", "locked:right"]) {
        await expectFault(acquire(session(mysql(pool(as(login, server)))), "k"), "BACKEND_AUTH", /./);
      }
      const right = session(mysql(pool(as("locks:right", server))));
      expect((await right.status()).kind).toBe("in-service");
      await admin.query("SET GLOBAL read_only = 1");
      const readonly = await expectFault(acquire(right, "k"), "BACKEND_READONLY", /read-only/);
      expect(readonly.effect).toBe("none");
      await expectFault(right.inspect("held"), "BACKEND_READONLY", /read-only/);
      expect((await right.checkHealth()).findings).toContainEqual(
        expect.objectContaining({ level: "problem", topic: "role" }),
      );
      await admin.query("SET GLOBAL read_only = 0");
      await grant(right, "k");
    });

    // Only the newest drivers need the parameter.
    test("a URL with allowPublicKeyRetrieval logs in without TLS", async ({ mysqlServer, pool, after }) => {
      const server = await mysqlServer(product);
      const admin = pool(server);
      await admin.query("CREATE USER locks IDENTIFIED BY 'right'");
      await admin.query("GRANT ALL ON test.* TO locks");
      const locker = await openLocker({ env: { QUORUM_LOCK_BACKENDS: as("locks:right", server).url } });
      after(() => locker.close());
      expect(await locker.withLock("k", () => "ran")).toBe("ran");
    });

    test("the error for a user who may not create the table contains the right statement", async ({
      mysqlServer,
      pool,
      session,
    }) => {
      const server = await mysqlServer(product);
      const admin = pool(server);
      await admin.query("CREATE USER app");
      await admin.query("CREATE DATABASE locks");
      await admin.query("GRANT SELECT ON test.* TO app");
      const opened = session(mysql(pool(as("app", server)), { table: "locks.held" }));
      const missing = await expectFault(acquire(opened, "k"), "BACKEND_NO_PERMISSION", /lacks permissions/);
      expect(missing.effect).toBe("none");
      expect(missing.message).toContain(
        "GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON `locks`.`held` TO 'app'@'%'",
      );
      await admin.query("GRANT SELECT ON locks.* TO app");
      const reader = session(mysql(pool(as("app", server)), { table: "locks.held" }));
      await expectFault(acquire(reader, "k"), "BACKEND_NO_PERMISSION", /CREATE command denied/);
      await admin.query("REVOKE SELECT ON locks.* FROM app");
      await admin.query(mysqlLocksSchema({ table: "locks.held" }));
      await expectFault(acquire(opened, "k"), "BACKEND_NO_PERMISSION", /lacks permissions/);
      await admin.query("GRANT SELECT, INSERT, UPDATE, DELETE ON locks.held TO app");
      await putInService(opened);
      await grant(opened, "k");
      expect((await opened.checkHealth()).findings.filter(({ level }) => level !== "good")).toEqual([]);
    });

    test("a foreign table is left alone", async ({ mysqlServer, pool, session }) => {
      const server = await mysqlServer(product);
      const admin = pool(server);
      await admin.query("CREATE TABLE quorum_lock (id INT)");
      await admin.query("INSERT INTO quorum_lock VALUES (7)");
      const opened = session(mysql(pool(server)));
      await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE", /not have the schema of a lock table/);
      expect((await admin.query("SELECT * FROM quorum_lock"))[0]).toEqual([{ id: 7 }]);
    });

    test("a row that another transaction has locked is reported as busy, and other keys go on", async ({
      mysqlServer,
      pool,
      ready,
    }) => {
      const server = await mysqlServer(product);
      const session = await ready(server);
      const fence = await grant(session, "k");
      await session.release("k", ALICE);
      const other = await pool(server).getConnection();
      await other.beginTransaction();
      await other.query("SELECT * FROM quorum_lock WHERE k = 'k' FOR UPDATE");
      const waiting = timed(acquire(session, "k"));
      const beside = await timed(acquire(session, "other"));
      expect(beside.value?.kind).toBe("granted");
      expect(beside.ms).toBeLessThan(IN_TIME_MS);
      const { ms, error } = await waiting;
      const busy = checkFault(error, "BACKEND_BUSY", /transaction has locked the row.*1205/);
      expect(busy.effect).toBe("none");
      expect(ms).toBeLessThan(IN_TIME_MS);
      await other.rollback();
      other.release();
      expect((await session.inspect("k")).lock, "nothing of the refused one is left").toBeUndefined();
      expect(await grant(session, "k", { owner: BOB })).toBeGreaterThan(fence);
    });

    test("binlog_format = STATEMENT is refused, and the error names the right values", async ({
      mysqlServer,
      pool,
      session,
    }) => {
      const server = await mysqlServer(product, ["--log-bin", "--binlog-format=STATEMENT"]);
      const opened = session(mysql(pool(server)));
      await expectFault(opened.status(), "BACKEND_UNSUPPORTED", /ROW or MIXED/);
    });

    // MySQL is identified by its server_uuid, which neither a restart nor another server_id changes.
    const testOnMariadb = test.runIf(isMariadb(product));

    testOnMariadb(
      "the name of a server is the same on each connection, and changes with a restart",
      async ({ mysqlServer, pool, ready }) => {
        const server = await mysqlServer(product);
        const session = await ready(server);
        const before = await session.status();
        const admin = pool(server);
        await eventually("it has run for a second", async () => {
          const [rows] = await admin.query("SHOW GLOBAL STATUS LIKE 'Uptime'");
          return Number((rows as { Value: string }[])[0]?.Value) >= 1;
        });
        const other = await ready(server);
        expect((await other.status()).identity).toEqual(before.identity);
        await server.restart("kept");
        await eventually("it is back", () => session.status());
        const { identity } = await session.status();
        expect(identity.serverId, "distinguishes servers of one Helm chart").not.toBe(
          before.identity.serverId,
        );
        expect(identity.incarnation).toBe(before.identity.incarnation);
      },
    );

    testOnMariadb(
      "another server_id, as after a failover, counts as a data loss",
      async ({ mysqlServer, pool, ready }) => {
        const server = await mysqlServer(product);
        const session = await ready(server);
        const before = await session.status();
        await grant(session, "k");
        const admin = await pool(server).getConnection();
        await admin.query("SET GLOBAL server_id = 77");
        const [others] = await admin.query(
          "SELECT id FROM information_schema.PROCESSLIST WHERE id <> CONNECTION_ID()",
        );
        for (const { id } of others as { id: number }[]) await admin.query(`KILL ${id}`);
        admin.release();
        await eventually(
          "it noticed",
          async () => (await session.status()).identity.incarnation !== before.identity.incarnation,
        );
        expect(await session.status()).toMatchObject({ kind: "quarantined" });
        expect((await acquire(session, "k2")).kind).toBe("quarantined");
      },
    );
  },
);
