/** A server that acknowledges commits before they are on disk. */
import { expect } from "vitest";
import { acquire, ALICE, BOB, eventually, grant, putInService } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { as, test } from "./kit.js";

const SERVERS = [{ nightly: "mariadb" }, "mysql-8.4", "mysql-9"] as const;

await describeWithServers(SERVERS, "a crash", (product) => {
  test.for(["innodb_flush_log_at_trx_commit", "sync_binlog"])(
    "starts a quarantine if %s was turned off, although the server comes back with it on",
    async (setting, { mysqlServer, pool, ready }) => {
      const server = await mysqlServer(product, ["--log-bin=log", "--sync-binlog=1"]);
      const admin = pool(server);
      const session = await ready(server);
      await admin.query(`SET GLOBAL ${setting} = 0`);
      await putInService(session);
      // The quarantine that we have just skipped would have lasted until well after the next flush.
      await eventually("the log is flushed", async () => {
        const status = JSON.stringify((await admin.query("SHOW ENGINE INNODB STATUS"))[0]);
        return /Log sequence number +(\d+).*Log flushed up to +\1\b/.test(status);
      });
      await grant(session, "k");

      await server.restart("kept");

      await eventually("it is back", () => session.peek());
      expect((await acquire(session, "k", { owner: BOB })).kind).toBe("quarantined");
    },
  );

  test("right after flushing was turned off and a lock was extended starts a quarantine", async ({
    mysqlServer,
    pool,
    ready,
  }) => {
    const server = await mysqlServer(product);
    const session = await ready(server);
    const token = await grant(session, "k", { ttlMs: 10_000 });
    await pool(server).query("SET GLOBAL innodb_flush_log_at_trx_commit = 0");
    const reply = await session.extend({ key: "k", owner: ALICE, ttlMs: 15_000, token, mayHeal: false });
    expect(reply.kind).toBe("extended");

    await server.restart("kept");

    await eventually("it is back", () => session.peek());
    expect((await session.status()).kind).toBe("quarantined");
  });

  test("starts a quarantine on a server that never flushes, but a new connection doesn't", async ({
    mysqlServer,
    pool,
    ready,
  }) => {
    const server = await mysqlServer(product, [
      "--innodb-flush-log-at-trx-commit=2",
      "--performance-schema=OFF",
    ]);
    const admin = pool(server);
    await admin.query("CREATE USER app");
    await admin.query("GRANT ALL ON test.* TO app");
    const session = await ready(as("app", server));
    const { incarnation } = (await session.status()).identity;
    await admin.query("DO SLEEP(1.5)");
    expect((await (await ready(server)).status()).identity.incarnation).toBe(incarnation);

    await server.restart("kept");

    await eventually("it is back", () => session.peek());
    expect((await session.status()).kind).toBe("quarantined");
  });
});

await describeWithServers(SERVERS, "a connection to a server that never flushes", (product) => {
  test("asks for the start time again only when the metadata record has changed", async ({
    mysqlServer,
    pool,
    ready,
  }) => {
    const server = await mysqlServer(product, ["--innodb-flush-log-at-trx-commit=2", "--log-output=TABLE"]);
    const admin = pool(server);
    const session = await ready(server, { maxConnections: 1 });
    await session.quarantine();
    await admin.query("SET GLOBAL general_log = 1");

    await session.status();
    await session.status();

    const [asked] = await admin.query(
      "SELECT 1 FROM mysql.general_log WHERE argument LIKE 'SELECT UNIX_TIMESTAMP() -%'",
    );
    expect(asked).toHaveLength(1);
  });
});

await describeWithServers(SERVERS, "check", (product) => {
  test("reports a flush method that skips fsync", async ({ mysqlServer, ready }) => {
    const session = await ready(await mysqlServer(product, ["--innodb-flush-method=nosync"]));

    const { findings } = await session.checkHealth();

    expect(findings.filter(({ topic }) => topic === "durability")).toMatchObject([
      { level: "problem", text: expect.stringContaining("innodb_flush_method is nosync") as unknown },
    ]);
  });
});
