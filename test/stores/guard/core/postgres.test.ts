import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { postgresGuard } from "../../../../src/guard/postgres.js";
import { describeWithServer } from "../../../tools/servers/needs.js";
import type { RunningServer } from "../../../tools/servers/running-server.js";
import { startPostgres } from "../../../tools/servers/start-sql.js";
import { postgresDriver, testGuardedTransaction } from "../transaction.cases.js";

await describeWithServer("postgres", "postgresGuard", () => {
  let server: RunningServer;
  beforeAll(async () => void (server = await startPostgres({ args: ["-c", "fsync=off"] })));
  afterAll(() => server?.stop());

  testGuardedTransaction(postgresDriver(pg), () => server.url);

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
});
