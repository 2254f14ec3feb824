import pg from "pg";
import { afterAll, beforeAll } from "vitest";
import { describeWithServer } from "../../../tools/servers/needs.js";
import type { RunningServer } from "../../../tools/servers/running-server.js";
import { startPostgres } from "../../../tools/servers/start-sql.js";
import { postgresDriver, testGuardedTransaction } from "../transaction.cases.js";

await describeWithServer("postgres", "guardPostgresTransaction", () => {
  let server: RunningServer;
  beforeAll(async () => void (server = await startPostgres({ args: ["-c", "fsync=off"] })));
  afterAll(() => server?.stop());

  testGuardedTransaction(postgresDriver(pg), () => server.url);
});
