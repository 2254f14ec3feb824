/** Staging and production share a server, follow our advice, and must both run their job. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { createPool } from "mysql2/promise";
import { expect, onTestFinished, test } from "vitest";
import { initServers } from "../../tools/init-servers.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startServer } from "../../tools/servers/start-server.js";
import { root } from "../package/installed.js";

const pageOf = (name: string): string => readFileSync(join(root, `docs/${name}.md`), "utf8");

const ADVICE = {
  "its page": async (url: URL) => tableIn(pageOf("backends/mysql")).replace("app", url.pathname.slice(1)),
  async check(url: URL) {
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
  test.each(Object.entries(ADVICE))("each run the job with the table that %s suggests", async (_, advise) => {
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

for (const [name, product] of [
  ["redis-7", "Redis"],
  ["etcd-3.5", "etcd"],
  ["consul", "Consul"],
  ["zookeeper", "ZooKeeper"],
  ["memcached-1.6.38", "memcached"],
  ["mongodb-8", "MongoDB"],
] as const) {
  await describeWithServer(name, "two environments", () => {
    test("each run the job if staging has the documented URL", async () => {
      const server = await startServer(name);
      onTestFinished(() => server.stop());
      const staging = new URL(server.url);
      staging.search =
        new RegExp(`^\\|.*${product}.*\`(\\?.*)\``, "m").exec(pageOf("operating/production"))?.[1] ?? "";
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
