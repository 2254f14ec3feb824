/** Faults of a real PostgreSQL. Each must cause the right error in time. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect } from "vitest";
import { postgres, postgresLocksSchema } from "../../../../src/backends/postgres.js";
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
import { describeWithAllServers, describeWithServer } from "../../../support/servers/needs.js";
import { startPgbouncer } from "../../../support/servers/start-pgbouncer.js";
import { as, remedyOf, test } from "./kit.js";

await describeWithAllServers(["postgres", "pgbouncer"], "a server that does not answer", () => {
  test.for(["directly", "through a pooler"])(
    "without its synchronous standby it keeps no server process for a lock that timed out, %s",
    async (how, { postgresServer, ready, admin, after }) => {
      const server = await postgresServer();
      const pooler = how === "directly" ? undefined : await startPgbouncer(server.port);
      if (pooler !== undefined) after(() => pooler.stop());
      const session = await ready(pooler ?? server);
      const client = await admin(server);
      const waiting = async (): Promise<number | null> =>
        (await client.query("SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).rowCount;
      await client.query("ALTER SYSTEM SET synchronous_standby_names = 'nobody'");
      await client.query("SELECT pg_reload_conf()");
      await eventually("a commit waits", async () => {
        const { error } = await timed(acquire(session, "k"));
        return error !== undefined;
      });
      await eventually("none waits any more", async () => (await waiting()) === 0);
    },
  );
});

await describeWithServer("postgres", "what a server refuses", () => {
  test("a wrong password, an unknown database and too many connections have their own errors", async ({
    postgresServer,
    admin,
    pool,
    session,
  }) => {
    const server = await postgresServer();
    const client = await admin(server);
    await client.query(
      "CREATE ROLE locks LOGIN PASSWORD 'right'; CREATE ROLE single LOGIN CONNECTION LIMIT 0",
    );
    await writeFile(
      join(server.dir, "data", "pg_hba.conf"),
      "host all locks all scram-sha-256\nhost all all all trust\n",
    );
    await client.query("SELECT pg_reload_conf()");
    const wrong = session(postgres(pool(as("locks:wrong", server))));
    const fault = await eventuallyFault(() => expectFault(acquire(wrong, "k"), "BACKEND_AUTH", /28P01/));
    expect(fault.effect).toBe("none");
    const none = session(postgres(pool(as("locks", server))));
    await expectFault(acquire(none, "k"), "BACKEND_AUTH", /password is required/);
    const noDatabase = session(postgres(pool({ url: server.url.replace(/postgres$/, "nothing") })));
    await expectFault(acquire(noDatabase, "k"), "BACKEND_REFUSED", /database "nothing" does not exist/);
    const full = session(postgres(pool(as("single", server)), { table: "single_locks" }));
    await expectFault(acquire(full, "k"), "BACKEND_BUSY", /too many connections/);
    await client.query(
      "ALTER ROLE single CONNECTION LIMIT 1; GRANT CREATE ON SCHEMA public TO locks, single",
    );
    await full.status();
    const crowd = await Promise.all(Array.from({ length: 20 }, (_, i) => full.inspect(`k-${i}`)));
    expect(crowd, "one connection serves all, where the server takes no more").toHaveLength(20);
    const right = session(postgres(pool(as("locks:right", server))));
    expect((await right.status()).kind).toBe("blank");
  });

  test("the error for a user who may not create the table contains the right statement", async ({
    postgresServer,
    admin,
    pool,
    session,
  }) => {
    const server = await postgresServer();
    const client = await admin(server);
    await client.query("CREATE ROLE app LOGIN");
    const opened = session(postgres(pool(as("app", server)), { table: "locks.held" }));
    const missing = await expectFault(
      acquire(opened, "k"),
      "BACKEND_NO_PERMISSION",
      /"locks"."held" is missing/,
    );
    expect(missing.effect).toBe("none");
    expect(missing.message).toContain(await remedyOf(opened));
    await client.query("CREATE SCHEMA locks");
    await client.query(postgresLocksSchema({ table: "locks.held" }));
    const forbidden = await expectFault(opened.status(), "BACKEND_NO_PERMISSION", /lacks permissions/);
    expect(forbidden.message).toContain(await remedyOf(opened));
    await client.query(await remedyOf(opened));
    await putInService(opened);
    await grant(opened, "k");
    await client.query("GRANT DELETE ON locks.held TO PUBLIC");
    expect(await remedyOf(opened)).toBe('REVOKE ALL ON "locks"."held" FROM PUBLIC');
    await client.query(await remedyOf(opened));
    expect((await opened.checkHealth()).findings.filter(({ level }) => level !== "good")).toEqual([]);
    await client.query("REVOKE EXECUTE ON FUNCTION pg_notify(text, text) FROM PUBLIC");
    expect(await opened.release("k", ALICE), "calls nobody, which it may not").toBe("released");
    await grant(opened, "k");
    expect(await opened.forceRelease("k")).toBe(true);
  });

  test("a foreign table is left alone", async ({ postgresServer, admin, pool, session }) => {
    const server = await postgresServer();
    const client = await admin(server);
    await client.query("CREATE TABLE quorum_lock (id int); INSERT INTO quorum_lock VALUES (7)");
    const opened = session(postgres(pool(server)));
    await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE", /not have the schema of a lock table/);
    expect((await client.query("SELECT * FROM quorum_lock")).rows).toEqual([{ id: 7 }]);
  });

  test("rows that were edited by hand give an ordinary reply or a coded error", async ({ inUse }) => {
    const { session, client } = await inUse();
    const fence = await grant(session, "k");
    await client.query("UPDATE quorum_lock SET owner = NULL, retain_until = 'infinity' WHERE key = 'k'");
    expect(await acquire(session, "k", { owner: BOB })).toMatchObject({ kind: "held", holderFence: fence });
    expect((await session.inspect("k")).counter).toBe(fence);

    await client.query("UPDATE quorum_lock SET owner = NULL");
    await expectFault(session.status(), "BACKEND_METADATA_MISMATCH", /unknown format/);
  });

  test("a row that another transaction has locked is reported as busy, and other keys go on", async ({
    postgresServer,
    admin,
    ready,
  }) => {
    const server = await postgresServer();
    const session = await ready(server);
    const fence = await grant(session, "k");
    await session.release("k", ALICE);
    const client = await admin(server);
    await client.query("BEGIN");
    await client.query("SELECT * FROM quorum_lock WHERE key = 'k' FOR UPDATE");
    const waiting = timed(acquire(session, "k"));
    const beside = await timed(acquire(session, "other"));
    expect(beside.value?.kind).toBe("granted");
    expect(beside.ms).toBeLessThan(IN_TIME_MS);
    const { ms, error } = await waiting;
    const busy = checkFault(error, "BACKEND_BUSY", /transaction has locked the row.*55P03/);
    expect(busy.effect).toBe("none");
    expect(ms).toBeLessThan(IN_TIME_MS);
    await client.query("ROLLBACK");
    expect((await session.inspect("k")).lock, "nothing of the refused one is left").toBeUndefined();
    expect(await grant(session, "k", { owner: BOB })).toBeGreaterThan(fence);
  });
});

/** The server needs a moment to reload its rules. */
async function eventuallyFault<T>(ask: () => Promise<T>): Promise<T> {
  let last: T | undefined;
  await eventually("the rules were read", async () => {
    last = await ask();
  });
  return last as T;
}
