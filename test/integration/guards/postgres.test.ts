import { execFileSync } from "node:child_process";
import pg from "pg";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { checkPostgresToken, postgresGuard, postgresMarksSchema } from "../../../src/guard/postgres.js";
import { describeWithServer } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";
import { loseLease } from "../../../src/testing/index.js";
import { watchedLocker } from "./ended-lease.js";
import { postgresDriver, testGuardedTransaction } from "./transaction.cases.js";

/** A program that exits once no guarded transaction is open. */
const AWAIT_END_OF_TRANSACTION = `
  const client = new (require("pg").Client)(process.argv[1]);
  client.connect().then(() => client.query("BEGIN; LOCK quorum_lock_marks")).then(() => client.end());`;

await describeWithServer("postgres", "postgresGuard", () => {
  let server: RunningServer;
  beforeAll(async () => void (server = await startPostgres({ args: ["-c", "fsync=off"] })));
  afterAll(() => server?.stop());

  testGuardedTransaction(postgresDriver(pg), () => server.url);

  function freezeUntilRolledBack(): void {
    execFileSync(process.execPath, ["--eval", AWAIT_END_OF_TRANSACTION, server.url]);
  }

  /** A pool that passes each statement through `rewrite`. */
  function patchedPool(rewrite: (sql: string) => string): pg.Pool {
    const pool = new pg.Pool({ connectionString: server.url });
    onTestFinished(() => pool.end());
    return pool.on("connect", (client) => {
      const query = client.query.bind(client);
      Object.assign(client, { query: (sql: string) => query(rewrite(sql)) });
    });
  }

  test("a holder that freezes just before its commit learns that it was rolled back", async () => {
    const pool = patchedPool((sql) => {
      if (sql === "COMMIT") freezeUntilRolledBack();
      return sql;
    });
    const outcome = postgresGuard(pool, { idleTimeoutMs: 500 }).query(
      { key: "frozen", token: 1 },
      "SELECT 1",
    );
    await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK", cause: { code: "25P03" } });
  });

  test("a holder that freezes after its query sends no commit, whose outcome could be unknown", async () => {
    const sent: string[] = [];
    const pool = patchedPool((sql) => (sent.push(sql), sql));
    // pg calls a parser while it reads the reply.
    const types = { getTypeParser: () => freezeUntilRolledBack };
    const db = postgresGuard(pool, { idleTimeoutMs: 500 });
    const outcome = db.query({ key: "frozen", token: 1 }, { text: "SELECT 1", types } as { text: string });
    await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK" });
    expect(sent).not.toContain("COMMIT");
  });

  test("blames the pool if a test's wrapper has replaced the statement that begins with BEGIN", async () => {
    const pool = patchedPool((sql) => (sql.startsWith("BEGIN") ? "BEGIN" : sql));
    await expect(postgresGuard(pool).query({ key: "stub", token: 1 }, "SELECT 1")).rejects.toMatchObject({
      option: "postgresGuard(pool)",
    });
  });

  test("survives a session that ends in the tick of its checkout", async () => {
    const pool = new pg.Pool({ connectionString: server.url });
    // Ticks run before promise callbacks, as does the parser when it reads the rest of a packet.
    pool.once("connect", (client) =>
      process.nextTick(() => client.connection.emit("errorMessage", new Error("terminating connection"))),
    );
    const run = () => postgresGuard(pool).transaction({ key: "restart", token: 1 }, () => "committed");

    await expect(run()).rejects.toMatchObject({ code: "ROLLED_BACK" });
    expect(await run()).toBe("committed");
    await pool.end();
  });

  describe("checkPostgresToken", () => {
    const options = { table: "public.checked_marks" };
    let client: pg.Client;
    beforeAll(async () => {
      client = new pg.Client(server.url);
      await client.connect();
      await client.query(
        `${postgresMarksSchema(options)} CREATE TABLE checked_writes (key text, token bigint)`,
      );
    });
    afterAll(() => client?.end());

    /** Writes and commits even if the check fails, and resolves to the check's error. */
    async function writeRegardless(lease: { key: string; token: number }): Promise<unknown> {
      await client.query("BEGIN");
      await client.query("INSERT INTO checked_writes VALUES ($1, $2)", [lease.key, lease.token]);
      const error = await checkPostgresToken(client, lease, options).catch((thrown: unknown) => thrown);
      await client.query("COMMIT");
      return error;
    }

    async function writesOf(key: string): Promise<number[]> {
      const { rows } = await client.query("SELECT token FROM checked_writes WHERE key = $1", [key]);
      return rows.map(({ token }) => Number(token));
    }

    test("a stale holder commits nothing, even if it ignores the error, and an equal token passes", async () => {
      const key = "stale";
      await writeRegardless({ key, token: 34 });
      expect(await writeRegardless({ key, token: 33 })).toMatchObject({ code: "STALE_TOKEN", highest: 34 });
      expect(await writeRegardless({ key, token: 34 })).toBeUndefined();
      expect(await writesOf(key)).toEqual([34, 34]);
    });

    test("a lease that has ended commits nothing, even if its holder ignores the error", async () => {
      const lease = await watchedLocker().locker.acquire("ended");
      await loseLease(lease);
      expect(await writeRegardless(lease)).toMatchObject({ code: "ROLLED_BACK" });
      expect(await writesOf(lease.key)).toEqual([]);
    });

    test("outside a transaction, it fails and raises no mark", async () => {
      const outcome = checkPostgresToken(client, { key: "outside", token: 34 }, options);
      await expect(outcome).rejects.toMatchObject({ code: "NO_TRANSACTION" });
      expect(await writeRegardless({ key: "outside", token: 33 })).toBeUndefined();
    });
  });
});
