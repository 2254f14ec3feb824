/** The examples of examples/fencing/ for SQL, on real servers. */
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { createConnection } from "mysql2/promise";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { addExamples, readExample } from "../../package/examples/add-examples.js";
import { linkPackages, npmInstall, root, type Installed } from "../../package/installed.js";
import { describeWithServer, describeWithServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { isMariadb, MYSQL_SERVERS, startMysql, startPostgres } from "../../support/servers/start-sql.js";

const PACKAGES =
  "typescript @types/node undici-types pg @types/pg mysql2 knex drizzle-orm sequelize typeorm reflect-metadata kysely";
const ORMS = ["knex", "drizzle", "sequelize", "typeorm", "kysely"] as const;
const ON_POSTGRES = [...ORMS, "prisma"] as const;
const ON_MYSQL = ["mysql", ...ORMS, "prisma"] as const;

/** Prisma is large, so only this test installs it. */
const PRISMA = ["prisma", "@prisma/client", "@prisma/adapter-pg", "@prisma/adapter-mariadb"];
const PRISMA_VERSION = "7.10.1";

async function generatePrismaClient(provider: string, folder: string): Promise<void> {
  const schema = `
    generator client {
      provider = "prisma-client"
      output = "./generated/${folder}"
      importFileExtension = "js"
    }
    datasource db {
      provider = "${provider}"
    }
    model accounts {
      id Int @id
      balance Int
    }`;
  await project.write("schema.prisma", schema);
  // Prisma would download its schema engine from outside npm, although it generates a client without it.
  const env = { PRISMA_SCHEMA_ENGINE_BINARY: process.execPath, CHECKPOINT_DISABLE: "1" };
  await project.run("node_modules/.bin/prisma", ["generate"], env);
}

let project: Installed;
beforeAll(async () => {
  project = await npmInstall(Object.fromEntries(PRISMA.map((name) => [name, PRISMA_VERSION])));
  const isMissing = (name: string): boolean => !existsSync(join(project.dir, "node_modules", name));
  await linkPackages(project.dir, PACKAGES.split(" ").filter(isMissing));
  await addExamples(
    project,
    ["mysql", ...ORMS].map((name) => `fencing/${name}`),
  );
  cpSync(join(root, "test/integration/guards/orm-writes.mjs"), join(project.dir, "orm-writes.mjs"));

  await generatePrismaClient("postgresql", "prisma");
  await generatePrismaClient("mysql", "prisma-mysql");
  await project.write("prisma.ts", readExample("fencing/prisma.ts"));
  const onMysql = readExample("fencing/prisma-mysql.ts")
    .replace("generated/prisma/", "generated/prisma-mysql/")
    .replace("shop.", "test_prisma.");
  await project.write("prisma-mysql.ts", onMysql);
  const options = "--module nodenext --target es2023 --strict --skipLibCheck --types node";
  await project.tsc([...options.split(" "), "prisma.ts", "prisma-mysql.ts"]);
});
afterAll(() => project?.remove());

/** The results of the writes, in a new database. */
async function writes(orm: string, url: string, ...setIdleTimeout: string[]): Promise<unknown> {
  const own = new URL(url);
  own.pathname = `/test_${orm}`;
  const printed = await project.run(process.execPath, ["orm-writes.mjs", orm, own.href, ...setIdleTimeout]);
  // Knex prints the errors of its connections first.
  return JSON.parse(printed.trim().split("\n").at(-1) ?? "");
}

/**
 * The results of a newer holder, a stale one, the newer one again, and a write outside of a transaction. Then
 * the balance.
 */
const EXPECTED = ["written", "STALE_TOKEN 20", "written", "NO_TRANSACTION", "is 201"];
/** With the advised idle timeout, a transaction that pauses for too long fails, and the process goes on. */
const WITH_PAUSE = EXPECTED.toSpliced(-1, 0, "failed");

await describeWithServer("postgres", "the guard in PostgreSQL", () => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startPostgres();
    const client = new pg.Client(server.url);
    await client.connect();
    for (const orm of ON_POSTGRES) await client.query(`CREATE DATABASE test_${orm}`);
    await client.end();
  });
  afterAll(() => server?.stop());

  test.each(ON_POSTGRES)("%s: a valid write passes, and a stale or idle one fails", async (orm) => {
    const setIdleTimeout = "SET LOCAL idle_in_transaction_session_timeout = '1s'";
    expect(await writes(orm, server.url, setIdleTimeout)).toEqual(WITH_PAUSE);
  });
});

await describeWithServers(MYSQL_SERVERS, "the guard in MySQL and MariaDB", (name) => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startMysql(name);
    const client = await createConnection(server.url);
    for (const orm of ON_MYSQL) await client.query(`CREATE DATABASE test_${orm}`);
    await client.end();
  });
  afterAll(() => server?.stop());

  test.each(ON_MYSQL)("%s: a valid write passes, and a stale, idle or late one fails", async (orm) => {
    // MySQL has no such timeout.
    const setIdleTimeout = isMariadb(name) ? ["SET idle_write_transaction_timeout = 1"] : [];
    expect(await writes(orm, server.url, ...setIdleTimeout)).toEqual([
      ...(isMariadb(name) ? WITH_PAUSE : EXPECTED),
      "no snapshot",
      "late: NO_TRANSACTION",
      "is 807",
    ]);
  });
});
