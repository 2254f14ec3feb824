/** A locker on one PostgreSQL server. */
import pg from "pg";
import { expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import {
  acquire,
  BOB,
  eventually,
  expectCountersDeleted,
  grant,
  putInService,
} from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

await describeWithServer("postgres", "a locker over one PostgreSQL", () => {
  test("works with any defaults of the database, and leaves the caller's client alone", async ({
    postgresServer,
    admin,
    after,
    session,
  }) => {
    const server = await postgresServer();
    const client = await admin(server);
    const defaults = [
      "default_transaction_isolation = 'serializable'",
      "default_transaction_deferrable = on",
      "synchronous_commit = off",
      "DateStyle = 'SQL, DMY'",
      "TimeZone = 'Asia/Kathmandu'",
      "IntervalStyle = 'sql_standard'",
      "bytea_output = 'escape'",
      "extra_float_digits = 0",
      "standard_conforming_strings = off",
    ];
    for (const each of defaults) await client.query(`ALTER DATABASE postgres SET ${each}`);
    const callers = new pg.Client(server.url);
    await callers.connect();
    after(() => callers.end());
    const listeners = callers.eventNames();
    await callers.query("BEGIN");
    const opened = session(postgres(callers));
    await putInService(opened);
    // The application goes on with its transaction on the same client.
    await callers.query("CREATE TABLE work (n int)");
    const rounds = await Promise.all(
      Array.from({ length: 40 }, (_, i) =>
        acquire(opened, `key-${i % 4}`, { owner: i.toString(16).padStart(32, "0") }).then(({ kind }) => kind),
      ),
    );
    expect(rounds.filter((kind) => kind === "granted")).toHaveLength(4);
    expect(rounds.filter((kind) => kind === "held")).toHaveLength(36);
    const { rows } = await callers.query("SHOW transaction_isolation");
    expect(rows).toEqual([{ transaction_isolation: "serializable" }]);
    await callers.query("ROLLBACK");
    expect(callers.eventNames()).toEqual(listeners);
    await opened.close();
    await eventually("its own connections are gone", async () => {
      const left = await callers.query(
        "SELECT count(*)::int AS n FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()",
      );
      return (left.rows as { n: number }[])[0]?.n === 1;
    });
    expect((await callers.query("SELECT 1 AS one")).rows).toEqual([{ one: 1 }]);
  });

  test("TRUNCATE and a crash that empties an unlogged table count as a data loss", async ({ inUse }) => {
    const { server, session, client } = await inUse();
    const before = await session.status();
    await client.query("TRUNCATE quorum_lock");
    expect((await acquire(session, "k")).kind).toBe("blank");
    const truncated = await session.status();
    expect(truncated.identity.incarnation).not.toBe(before.identity.incarnation);
    await putInService(session);
    await client.query("ALTER TABLE quorum_lock SET UNLOGGED");
    expect((await session.checkHealth()).findings).toContainEqual(
      expect.objectContaining({ level: "warning", topic: "storage" }),
    );
    await grant(session, "k", { ttlMs: 60_000 });
    await server.restart("kept");
    await eventually("it answers", () => session.status());
    expect((await acquire(session, "k", { owner: BOB })).kind).toBe("blank");
  });

  test("counters are deleted after their retention, but never live locks or the metadata record", async ({
    inUse,
  }) => {
    const { session, client } = await inUse({ deployment: { tokenRetentionMs: 300 } });
    await expectCountersDeleted(
      "PostgreSQL",
      session,
      async () => (await client.query("SELECT 1 FROM quorum_lock")).rows,
    );
  });
});
