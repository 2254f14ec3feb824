/** Staging and production share a server, follow our advice, and must both run their job. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { createPool } from "mysql2/promise";
import { expect, onTestFinished, test } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startServer } from "../../support/servers/start-server.js";
import { root } from "../installed.js";

const ADVICE = {
  "a database of its own": async (url: URL) => `?table=quorum_lock_${url.pathname.slice(1)}.quorum_lock`,
  async "the table that check suggests"(url: URL) {
    const report = cli(`check --json --backend ${url.href}`);
    if (url.pathname === "/staging") return tableIn(await report);
    // Staging's table now exists, so this URL is refused until it names a table.
    const { stdout } = await report.then(
      () => expect.fail("check finds no problem"),
      (error: { readonly stdout: string }) => error,
    );
    return `?table=${/([\w.]+)\\" if this client shares no locks/.exec(stdout)?.[1]}`;
  },
};

await describeWithServer("mariadb", "two environments", () => {
  test.each(Object.entries(ADVICE))("each run the job with %s", async (_, advise) => {
    const server = await startServer("mariadb");
    onTestFinished(() => server.stop());
    const pool = createPool(server.url);
    onTestFinished(() => pool.end());

    for (const database of ["staging", "production"]) {
      await pool.query(`CREATE DATABASE ${database}`);
      await pool.query(`CREATE TABLE ${database}.customers (id INT)`);
      const url = new URL(database, server.url);
      expect(await pay(url.href + (await advise(url))), database).toBe("paid\n");
    }
  });
});

for (const [name, suffix] of [
  ["redis-7", "?prefix=staging"],
  ["etcd-3.5", "?prefix=staging"],
  ["consul", "?prefix=staging"],
  ["zookeeper", "?prefix=staging"],
  ["memcached-1.6.38", "?prefix=staging"],
  ["mongodb-8", "?database=quorum_lock_staging"],
] as const) {
  await describeWithServer(name, "two environments", () => {
    test("each run the job if staging has its own prefix or database", async () => {
      const server = await startServer(name);
      onTestFinished(() => server.stop());
      const staging = new URL(server.url);
      staging.search = suffix;
      await Promise.all([initServers([staging.href]), initServers([server])]);
      expect([await pay(staging.href), await pay(server.url)]).toEqual(["paid\n", "paid\n"]);
    });
  });
}

function tableIn(advice: string): string {
  return /\?table=[\w.]+/.exec(advice)?.[0] ?? expect.fail("no table is suggested");
}

function pay(url: string): Promise<string> {
  return cli(`run --backend ${url} --key salaries --min-hold 1h -- echo paid`);
}

async function cli(command: string): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    join(root, "./dist/bin/main.js"),
    ...command.split(" "),
  ]);
  return stdout;
}
