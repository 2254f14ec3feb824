import { createRequire } from "node:module";
import pg from "pg";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { NoTransactionError, StaleTokenError } from "../../../src/core/errors/errors.js";
import {
  checkPostgresToken,
  postgresGuard,
  postgresMarksSchema,
  type CheckedLease,
} from "../../../src/guard/postgres.js";
import { describeWithServer } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";
import { planOf, runHolders } from "./holders.js";
import { testRandomPrograms } from "./programs.cases.js";
import { DATA_TABLES, NEEDS_TABLE, settled, testSqlGuard } from "./sql.js";
import { postgresDriver } from "./transaction.cases.js";

const LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] as const;
const LOW_LEVEL = "READ COMMITTED";
const SERIALIZATION_FAILURE = "40001";
const DEADLOCK = "40P01";
const IN_FAILED_TRANSACTION = "25P02";

await describeWithServer("postgres", "checkPostgresToken", () => {
  let server: RunningServer;
  let pool: pg.Pool;
  const opened: pg.Client[] = [];
  beforeAll(async () => {
    server = await startPostgres({ args: ["-c", "fsync=off"] });
    pool = new pg.Pool({ connectionString: server.url, max: 2 });
    pool.on("error", () => undefined);
    await pool.query(postgresMarksSchema());
    for (const sql of DATA_TABLES) await pool.query(sql);
  });
  afterEach(async () => {
    await Promise.all(opened.splice(0).map((client) => client.end().catch(() => undefined)));
  });
  afterAll(async () => {
    await pool?.end();
    await server?.stop();
  });

  async function connect(): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: server.url });
    client.on("error", () => undefined);
    await client.connect();
    opened.push(client);
    return client;
  }

  const { markOf, inTransaction, resource } = testSqlGuard<pg.Client>({
    name: "checkPostgresToken",
    levels: LEVELS,
    holderWrites: 80,
    guard: checkPostgresToken,
    connect,
    oddConnections: async () => {
      const client = await connect();
      await client.query(
        "SET client_encoding = 'LATIN1'; SET standard_conforming_strings = off; SET bytea_output = 'escape'",
      );
      return [client];
    },
    destroy: (client) =>
      (client as unknown as { connection: { stream: { destroy(): void } } }).connection.stream.destroy(),
    begin: (client, level) => client.query(`BEGIN ISOLATION LEVEL ${level}`),
    rows: async (sql, client) => (await (client ?? pool).query(sql)).rows,
    keyIs: (key) => `key = '\\x${Buffer.from(key).toString("hex")}'`,
    isRetryable: (error) => [SERIALIZATION_FAILURE, DEADLOCK].includes(Reflect.get(Object(error), "code")),
    waiting,
    oldSnapshot: (level) => (level === LOW_LEVEL ? undefined : SERIALIZATION_FAILURE),
    aborted: IN_FAILED_TRANSACTION,
    defaultSchema: "public",
    otherSchema: { table: "Locks.my_marks", quoted: '"Locks".my_marks', create: 'CREATE SCHEMA "Locks"' },
  });

  testRandomPrograms(postgresDriver(pg), () => server.url, 100);

  async function poolOfNewRole(role: string): Promise<pg.Pool> {
    await pool.query(`CREATE ROLE ${role} LOGIN`);
    const own = new pg.Pool({ host: "127.0.0.1", port: server.port, user: role, database: "postgres" });
    onTestFinished(() => own.end());
    return own;
  }

  test("a tenant with its own schema must name its table, even if public has one", async () => {
    const [tenant, lease] = [await poolOfNewRole("acme"), { key: "invoice:1", token: 33 }];
    await pool.query("CREATE SCHEMA AUTHORIZATION acme; GRANT ALL ON quorum_lock_marks TO acme");
    await postgresGuard(pool).query({ ...lease, token: 34 }, "SELECT 1");

    await expect(postgresGuard(tenant).createTable()).rejects.toMatchObject(NEEDS_TABLE);
    await expect(postgresGuard(tenant).query(lease, "SELECT 1")).rejects.toThrow(
      '{ table: "public.quorum_lock_marks" }',
    );

    const client = await tenant.connect();
    await client.query("BEGIN");
    const refusal = await settled(checkPostgresToken(client, lease));
    client.release(true);
    expect(refusal).toMatchObject(NEEDS_TABLE);

    const own = postgresGuard(tenant, { table: "acme.quorum_lock_marks" });
    await own.createTable();
    await own.query(lease, "SELECT 1");
  });

  test("so must one whose schema is only created after createTable", async () => {
    const staging = await poolOfNewRole("staging");
    await postgresGuard(staging).createTable();
    await pool.query("CREATE SCHEMA AUTHORIZATION staging");
    await expect(postgresGuard(staging).query({ key: "k", token: 1 }, "SELECT 1")).rejects.toThrow(
      "ambiguous",
    );
  });

  test("the check has the server watch for a dead client, until its transaction ends", async () => {
    const client = await pool.connect();
    onTestFinished(() => client.release());
    const interval = async (): Promise<unknown> =>
      (await client.query("SHOW client_connection_check_interval")).rows[0].client_connection_check_interval;
    await client.query("BEGIN");
    await checkPostgresToken(client, { key: "watched", token: 1 });
    expect(await interval()).toBe("1s");
    await client.query("COMMIT");
    expect(await interval()).toBe("0");
  });

  test("a role without privileges in public is told about the table option", async () => {
    const [guest, lease] = [await poolOfNewRole("guest"), { key: "k", token: 1 }];
    await pool.query("REVOKE CREATE ON SCHEMA public FROM PUBLIC");

    await expect(postgresGuard(guest, { table: "new_marks" }).createTable()).rejects.toMatchObject(
      NEEDS_TABLE,
    );
    await expect(postgresGuard(guest).query(lease, "SELECT 1")).rejects.toMatchObject(NEEDS_TABLE);
    await expect(postgresGuard(guest, { table: "public.new_marks" }).createTable()).rejects.toMatchObject({
      code: "42501",
    });
  });

  test("guards with the oldest pg", async () => {
    const oldestPg = createRequire(import.meta.url)("pg-8.9") as typeof pg;
    const client = new oldestPg.Client({ connectionString: server.url });
    await client.connect();
    opened.push(client);
    await expect(checkPostgresToken(client, { key: "old pg", token: 1 })).rejects.toThrow(NoTransactionError);
    await inTransaction({ key: "old pg", token: 34 }, client);
    await expect(inTransaction({ key: "old pg", token: 33 }, client)).rejects.toThrow(StaleTokenError);
  });

  test("refuses outside of a transaction, and changes nothing", async () => {
    const client = await connect();
    for (const resource of [client, pool]) {
      await expect(checkPostgresToken(resource, { key: "outside", token: 1 })).rejects.toThrow(
        NoTransactionError,
      );
    }
    expect(await markOf("outside")).toBe(undefined);
    await client.query("BEGIN; COMMIT");
    await expect(checkPostgresToken(client, { key: "outside", token: 1 })).rejects.toThrow(/BEGIN/);
  });

  test("refuses outside of a transaction in the extended protocol as well", async () => {
    const client = await connect();
    const extended = {
      query: (text: string) => client.query({ text, queryMode: "extended" } as pg.QueryConfig),
    };
    const lease = { key: "extended", token: 1 };
    await expect(checkPostgresToken(extended, lease)).rejects.toThrow(NoTransactionError);
    await client.query("BEGIN");
    await checkPostgresToken(extended, lease);
    await client.query("COMMIT");
    expect(await markOf("extended")).toBe(1);
  });

  test("errors of the database are passed on unchanged", async () => {
    const client = await connect();
    await client.query("BEGIN READ ONLY");
    await expect(checkPostgresToken(client, { key: "k", token: 1 })).rejects.toMatchObject({ code: "25006" });
    await client.query("ROLLBACK");
    await client.query("SET statement_timeout = 50");
    const other = await connect();
    await other.query("BEGIN");
    await checkPostgresToken(other, { key: "locked", token: 1 });
    await client.query("BEGIN");
    await expect(checkPostgresToken(client, { key: "locked", token: 1 })).rejects.toMatchObject({
      code: "57014",
    });
    await other.query("ROLLBACK");
    await client.query("ROLLBACK");
    await client.query("CREATE TABLE no_key (key bytea, token bigint)");
    await client.query("BEGIN");
    await expect(
      checkPostgresToken(client, { key: "k", token: 1 }, { table: "no_key" }),
    ).rejects.toMatchObject({
      code: "42P10",
    });
  });

  test("a suspended holder blocks newer ones for a bounded time, and the error's query finds it", async () => {
    const newer = await connect();
    await inTransaction({ key: "second write", token: 1 });
    for (const key of ["second write", "first write"]) {
      const suspended = await connect();
      await suspended.query("BEGIN");
      await checkPostgresToken(suspended, { key, token: 2 });
      await newer.query("BEGIN; CREATE TABLE left_over (id int)");
      const { processID } = suspended as unknown as { processID: number };
      const blocked = { code: "GUARD_BLOCKED", key };
      const options = { waitMs: 50 };
      const error = await settled(checkPostgresToken(newer, { key, token: 3 }, options));
      expect(error).toMatchObject(blocked);
      // The transaction stays aborted, so a caller who ignores the error writes nothing.
      await expect(newer.query("SELECT 1")).rejects.toMatchObject({ code: IN_FAILED_TRANSACTION });
      await newer.query("COMMIT");
      expect((await newer.query("SELECT to_regclass('left_over') AS t")).rows).toEqual([{ t: null }]);

      const retry = inTransaction({ key, token: 3 }, newer);
      await waiting(newer);
      const { rows } = await pool.query(/SELECT .*/.exec(String(error))?.[0] ?? "");
      expect(rows).toMatchObject([{ pg_blocking_pids: [processID] }]);
      await suspended.query("ROLLBACK");
      await retry;
    }
  });

  test("the time limit also holds for a lease's last key", async () => {
    const [suspended, newer] = [await connect(), await connect()];
    for (const each of [suspended, newer]) await each.query("BEGIN");
    await checkPostgresToken(suspended, { key: "limit c", token: 1 });
    const tokens = new Map(["limit a", "limit b", "limit c"].map((key) => [key, 2]));
    await expect(checkPostgresToken(newer, { tokens }, { waitMs: 50 })).rejects.toMatchObject({
      code: "GUARD_BLOCKED",
      message: expect.stringContaining("any of the lease's 3 keys"),
    });
  });

  test("refuses every token if the mark is too high to be one", async () => {
    await pool.query(`INSERT INTO quorum_lock_marks VALUES ('too high', ${2n ** 62n})`);
    await expect(inTransaction({ key: "too high", token: 1 })).rejects.toMatchObject({
      code: "MARK_CORRUPT",
    });
  });

  test("the time limit of the guard ends with the guard", async () => {
    const client = await connect();
    for (const own of ["0", "7min", "20ms"]) {
      await client.query(`BEGIN; SET LOCAL lock_timeout = '${own}'`);
      await checkPostgresToken(client, { key: "limit", token: 1 });
      expect((await client.query("SHOW lock_timeout")).rows).toEqual([{ lock_timeout: own }]);
      await client.query("COMMIT");
    }
    await expect(checkPostgresToken(client, { key: "k", token: 1 }, { waitMs: 0 })).rejects.toMatchObject({
      code: "INVALID_OPTION",
    });
  });

  test("stores a token near the limit exactly, and refuses a table that isn't a name", async () => {
    await inTransaction({ key: "store", token: 2 ** 53 - 3 });
    expect(await markOf("store")).toBe(2 ** 53 - 3);
    expect(() => postgresMarksSchema({ table: "a b" })).toThrow(/\{ table \}\) must be a name/);
  });

  describe("the test with eight holders notices a guard that", { tags: ["nightly"] }, () => {
    const broken: Readonly<Record<string, (client: pg.Client, lease: CheckedLease) => Promise<void>>> = {
      "checks nothing": async () => undefined,
      "checks outside the transaction": async (_, lease) =>
        void (await postgresGuard(pool).query(lease, "SELECT 1")),
      "reads first and writes the mark then": async (client, lease) => {
        const { key, token } = lease;
        const { rows } = await client.query("SELECT token FROM quorum_lock_marks WHERE key = $1", [
          Buffer.from(key),
        ]);
        const highest = Number(rows[0]?.token ?? 0);
        if (highest > token) throw new StaleTokenError(key, { token, highest });
        await client.query(
          "INSERT INTO quorum_lock_marks VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET token = EXCLUDED.token",
          [Buffer.from(key), token.toString()],
        );
      },
      "refuses equal tokens": async (client, lease) => {
        const { rows } = await client.query("SELECT token FROM quorum_lock_marks WHERE key = $1", [
          Buffer.from(lease.key),
        ]);
        const highest = Number(rows[0]?.token ?? -1);
        if (highest === lease.token) throw new StaleTokenError(lease.key, { token: lease.token, highest });
        await checkPostgresToken(client, lease);
      },
    };
    test.each(Object.entries(broken))(
      "%s",
      async (name, guard) => {
        const id = 100 + Object.keys(broken).indexOf(name);
        // On a busy machine, few pauses last long enough for the next holder to write.
        const plan = { ...planOf(`broken: ${name}`, 180), pausesEach: 150 };
        const verdict = await runHolders(await resource(id, LOW_LEVEL, guard), plan);
        expect(verdict.violations).not.toEqual([]);
      },
      900_000,
    );
  });

  /** Resolves when the client waits for a lock. */
  async function waiting(client: pg.Client): Promise<void> {
    const { processID } = client as unknown as { processID: number };
    await expect
      .poll(
        async () => {
          const { rows } = await pool.query("SELECT wait_event_type FROM pg_stat_activity WHERE pid = $1", [
            processID,
          ]);
          return rows[0]?.wait_event_type as unknown;
        },
        { timeout: 5000, interval: 5 },
      )
      .toBe("Lock");
  }
});
