/**
 * The examples that use pg, behind a PgBouncer with its default settings, which rejects unknown startup
 * parameters.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import type { RunningServer } from "../../tools/servers/running-server.js";
import { startPgbouncer, type RunningPooler } from "../../tools/servers/start-pgbouncer.js";
import { startPostgres } from "../../tools/servers/start-sql.js";
import { docsPages, install, root, type Installed } from "../package/installed.js";

const read = (file: string): string => readFileSync(join(root, file), "utf8");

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

/** For the examples that only export a function. */
const calling = (call: string): string => `
  import * as driver from "pg";
  import * as config from "quorum-lock/config";
  const ownPool = new driver.default.Pool({ connectionString: process.env.DATABASE_URL });
  const ownLocker = await config.openLocker();
  const ownGuard = (await import("quorum-lock/guard/postgres")).postgresGuard(ownPool);
  ${call};
  process.exit();`;

const GUARDED = {
  "examples/deposit.mjs": read("examples/deposit.mjs"),
  "the steps in docs/locking/fencing.md": blockWith("postgresGuard(pool)", read("docs/locking/fencing.md")),
  "the transfer in docs/locking/fencing.md":
    blockWith("function transfer(", read("docs/locking/fencing.md")) +
    calling("await transfer(ownLocker, ownGuard, { from: 7, to: 8, amount: 1 })"),
  "the detached lock in docs/locking/recipes.md":
    blockWith("function ship(", read("docs/locking/recipes.md")) +
    calling("await submit(ownLocker, async (message) => ship(ownLocker, ownGuard, message))"),
};

const UNGUARDED = {
  "the webhook in docs/locking/recipes.md": {
    tables: blockWith("CREATE TABLE done", read("docs/locking/recipes.md")),
    code:
      blockWith("function once<T>", read("docs/locking/recipes.md")) +
      calling(
        `console.log((await pay({ id: "1", cents: 1 })).receipt.length === 36 ? "done" : "no receipt")`,
      ),
  },
  "examples/lease-table.mjs": {
    tables: /CREATE TABLE .*/.exec(read("examples/lease-table.mjs"))?.[0] ?? "the example has no table",
    code:
      read("examples/lease-table.mjs") +
      calling(`await tryWithLease(ownPool, "7", 30_000, () => console.log("done"))`),
  },
};

test("no example gives pg a setting that it would send as a startup parameter", () => {
  const examples = readdirSync(join(root, "examples")).map((file) => `examples/${file}`);
  const startupParameter = /\b(idle_in_transaction_session|statement|lock)_timeout:|\boptions(: *["'`]|=)-c/;
  const files = ["README.md", "SKILL.md", ...docsPages(), ...examples];
  expect(files.filter((file) => startupParameter.test(read(file)))).toEqual([]);
});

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

    const unguarded = Object.values(UNGUARDED).map(({ code }) => code);
    const sources = [...Object.values(GUARDED), ...unguarded];
    await Promise.all(sources.map((code, i) => project.write(`${i}.mts`, code)));
    const files = sources.map((_, i) => `${i}.mts`);
    await project.tsc(["--module", "nodenext", "--target", "es2023", "--noCheck", ...files]);
  });
  beforeEach(async () => void (await database.query(TABLES)));
  afterAll(async () => {
    await database?.end();
    await pooler?.stop();
    await server?.stop();
    await project?.remove();
  });

  function run(name: string): Promise<string> {
    const file = `${[...Object.keys(GUARDED), ...Object.keys(UNGUARDED)].indexOf(name)}.mjs`;
    const urls = { DATABASE_URL: pooler.url, QUORUM_LOCK_BACKENDS: pooler.url };
    return project.run(process.execPath, [file], urls);
  }

  test.each(Object.keys(GUARDED))("%s commits, and limits how long it can block others", async (name) => {
    await run(name);
    expect((await database.query("SELECT DISTINCT * FROM timeouts")).rows).toEqual([{ timeout: "10s" }]);
  });

  test.each(Object.entries(UNGUARDED))("%s runs", async (name, { tables }) => {
    await database.query(tables);
    expect(await run(name)).toBe("done\n");
  });
});

function blockWith(text: string, page: string): string {
  const blocks = [...page.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code = ""]) => code);
  return blocks.find((code) => code.includes(text)) ?? expect.fail(`no block contains ${text}`);
}
