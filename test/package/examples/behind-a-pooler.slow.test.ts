/**
 * The examples that use pg, behind a PgBouncer with its default settings, which rejects unknown startup
 * parameters.
 */
import pg from "pg";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startPgbouncer, type RunningPooler } from "../../support/servers/start-pgbouncer.js";
import { startPostgres } from "../../support/servers/start-sql.js";
import { install, type Installed } from "../installed.js";
import { addExamples, readExample } from "./add-examples.js";

/** Records the timeout under which each transaction passes the guard. */
const TABLES = `
  DROP SCHEMA public CASCADE; CREATE SCHEMA public; ${postgresMarksSchema()}
  CREATE TABLE accounts (id, balance) AS VALUES (7, 100), (8, 0);
  CREATE TABLE orders AS SELECT 42 AS id, 'new' AS state;
  CREATE TABLE timeouts (timeout text);
  CREATE FUNCTION record_timeout() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO timeouts VALUES (current_setting('idle_in_transaction_session_timeout'));
    RETURN NULL;
  END $$;
  CREATE TRIGGER record AFTER INSERT OR UPDATE ON quorum_lock_marks EXECUTE FUNCTION record_timeout()`;

/** A program that calls the functions of an example. */
const calling = (file: string, call: string): string => `
  import pg from "pg";
  import { openLocker } from "quorum-lock/config";
  import { postgresGuard } from "quorum-lock/guard/postgres";
  import * as example from "./${file}";
  const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
  const [locker, db] = [await openLocker(), postgresGuard(pool)];
  ${call};
  process.exit();`;

const GUARDED = {
  "the first program": readExample("deposit.mjs"),
  "the guarded deposit": `import "./postgres.js"`,
  "the transfer": calling("postgres-transfer.js", "await example.transfer(locker, db, 7, 8, 1)"),
  "the detached lock": calling(
    "detached-lock.js",
    "await example.submit(locker, (message) => example.ship(locker, db, message))",
  ),
};

const UNGUARDED = {
  "the webhook": {
    tables: readExample("recipes/webhook.sql"),
    code: calling(
      "webhook.js",
      `if ((await example.pay({ id: "1", cents: 1 })).receipt) console.log("done")`,
    ),
  },
  "the lease table": {
    tables: /CREATE TABLE .*/.exec(readExample("lease-table.mjs"))?.[0] ?? "the example has no table",
    code: calling(
      "lease-table.mjs",
      `await example.tryWithLease(pool, "job", 30_000, () => console.log("done"))`,
    ),
  },
};

await describeWithAllServers(["postgres", "pgbouncer"], "behind PgBouncer", () => {
  let server: RunningServer;
  let pooler: RunningPooler;
  let database: pg.Pool;
  let project: Installed;
  beforeAll(async () => {
    server = await startPostgres();
    pooler = await startPgbouncer(server.port, { poolSize: 20 });
    database = new pg.Pool({ connectionString: server.url });
    project = await install(["pg"]);
    await addExamples(project, [
      "fencing/postgres",
      "fencing/postgres-transfer",
      "recipes/detached-lock",
      "recipes/webhook",
    ]);
    await project.write("lease-table.mjs", readExample("lease-table.mjs"));
  });
  beforeEach(async () => void (await database.query(TABLES)));
  afterAll(async () => {
    await database?.end();
    await pooler?.stop();
    await server?.stop();
    await project?.remove();
  });

  function run(code: string): Promise<string> {
    const urls = { DATABASE_URL: pooler.url, QUORUM_LOCK_BACKENDS: pooler.url };
    return project.run(process.execPath, ["--input-type=module", "--eval", code], urls);
  }

  test.each(Object.entries(GUARDED))(
    "%s commits, and limits how long it can block others",
    async (_, code) => {
      await run(code);
      expect((await database.query("SELECT DISTINCT * FROM timeouts")).rows).toEqual([{ timeout: "10s" }]);
    },
  );

  test.each(Object.entries(UNGUARDED))("%s runs", async (_, { tables, code }) => {
    await database.query(tables);
    expect(await run(code)).toBe("done\n");
  });
});
