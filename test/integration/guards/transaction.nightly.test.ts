/** The guarded transactions with their slow tests, with the oldest drivers, and behind PgBouncer. */
import { createRequire } from "node:module";
import mysql from "mysql2";
import oldestMysql from "mysql2-3.0";
import pg from "pg";
import { afterAll, beforeAll, describe } from "vitest";
import { describeWithAllServers, describeWithServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startPgbouncer, type RunningPooler } from "../../support/servers/start-pgbouncer.js";
import { startMysql, startPostgres } from "../../support/servers/start-sql.js";
import { testRandomPrograms } from "./programs.cases.js";
import { mysqlDriver, postgresDriver, testGuardedTransaction } from "./transaction.cases.js";

const oldestPg = createRequire(import.meta.url)("pg-8.9") as typeof pg;

await describeWithAllServers(["postgres", "pgbouncer"], "postgresGuard", () => {
  let server: RunningServer;
  let pooler: RunningPooler;
  beforeAll(async () => {
    server = await startPostgres();
    pooler = await startPgbouncer(server.port);
  });
  afterAll(async () => {
    await pooler?.stop();
    await server?.stop();
  });

  describe.each([
    ["with the newest pg", pg, () => server.url],
    ["with the oldest pg", oldestPg, () => server.url],
    ["behind PgBouncer", pg, () => pooler.url],
  ])("%s", (_, driver, urlOf) => testGuardedTransaction(postgresDriver(driver), urlOf, { isThorough: true }));

  testRandomPrograms(postgresDriver(pg), () => server.url, 1_000);
});

await describeWithServers(["mariadb", "mysql-8.4"], "mysqlGuard", (name) => {
  let server: RunningServer;
  beforeAll(async () => void (server = await startMysql(name)));
  afterAll(() => server?.stop());

  describe.each([
    ["the newest mysql2", mysql],
    ["the oldest mysql2", oldestMysql as unknown as typeof mysql],
  ])("with %s", (_, driver) =>
    testGuardedTransaction(mysqlDriver(driver, "callbacks"), () => server.url, { isThorough: true }),
  );

  testRandomPrograms(mysqlDriver(mysql, "promises"), () => server.url, 500);
});
