/** A `mysqldump` backup, on a server that also stores the locks. */
import { expect } from "vitest";
import { describeWithServers } from "../../support/servers/needs.js";
import { askMysql, test } from "./with-servers.js";

/** What mysqldump sends before it reads the tables. Our servers come without their client programs. */
const DEFAULT = `const [tables] = await db.query({ sql: "SHOW TABLES", rowsAsArray: true });
  await db.query("LOCK TABLES " + tables.map(([table]) => table + " READ LOCAL").join());`;
const SINGLE_TRANSACTION = `await db.query("START TRANSACTION WITH CONSISTENT SNAPSHOT");
  await db.query("SELECT * FROM quorum_lock");`;

/** It takes longer than a lease. */
function backup(url: string, start: string): readonly string[] {
  const code = `const db = await (await import("mysql2/promise")).createConnection("${url}?allowPublicKeyRetrieval=true");
    ${start} await db.query("SELECT SLEEP(35)"); await db.end();`;
  return ["run", "--key", "backup", "--", process.execPath, "--input-type=module", "-e", code];
}

await describeWithServers(["mariadb", "mysql-8.4"], "a backup under run", (server) => {
  test.concurrent("that locks all tables is named as the cause, with both remedies", async ({
    cli,
    started,
  }) => {
    const { url } = await started(server);
    const run = cli(backup(url, DEFAULT), { env: { QUORUM_LOCK_BACKENDS: url } });
    expect(await run.exited).not.toBe(0);

    const lines = run.lines();
    const last = lines.findIndex((line) => line.includes("terminating the command"));
    expect(lines[last]).toMatch(/mysqldump.*--single-transaction.*a database of its own/);
  });

  test.concurrent.for([
    ["--single-transaction", SINGLE_TRANSACTION, ""],
    ["a database for the locks", DEFAULT, "?table=quorum_lock_test.quorum_lock"],
  ] as const)("finishes with %s", async ([, start, query], { cli, started }) => {
    const { url } = await started(server);
    await askMysql(url, "CREATE TABLE orders (id INT)");
    const run = cli(backup(url, start), { env: { QUORUM_LOCK_BACKENDS: url + query } });
    expect([await run.exited, run.lines()]).toEqual([0, []]);
  });
});
