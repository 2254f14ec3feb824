/** What the example service answers. test/chaos/service takes it through load and faults. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import pg from "pg";
import { expect, onTestFinished, test, vi } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { freePort } from "../../tools/servers/free-port.js";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import { startPgbouncer } from "../../tools/servers/start-pgbouncer.js";
import { startPostgres } from "../../tools/servers/start-sql.js";
import { root } from "../package/installed.js";
import { startReplica } from "./replica.js";

const TRANSFER = { payer: 1, payee: 2, cents: 30 };

await describeWithAllServers(["postgres", "pgbouncer"], "the payment service", () => {
  test("pays once, refuses what it must, and finishes its requests after SIGTERM", async () => {
    const { replica, database, backends } = await startBehindPooler();

    const id = randomUUID();
    expect(await replica.transfer(id, TRANSFER)).toBe("201 paid");
    expect(await replica.transfer(id.toUpperCase(), TRANSFER)).toBe("200 already-paid");
    expect(await replica.transfer(id, { ...TRANSFER, cents: 1 })).toBe("422 id-reused");
    expect(await replica.transfer("7", TRANSFER)).toBe("400 invalid");
    expect(await replica.transfer(id, "not an object")).toBe("400 invalid");

    const send = (changes = {}): Promise<string> =>
      replica.transfer(randomUUID(), { ...TRANSFER, ...changes });
    expect(await send({ cents: 71 })).toBe("422 no-funds");
    expect(await send({ payee: 3 })).toBe("422 no-account");
    for (const changes of [{ cents: -1 }, { cents: 0.5 }, { payer: "01" }, { payee: 1 }])
      expect(await send(changes)).toBe("400 invalid");

    await using locker = await openLocker({ backends });
    expect(await locker.withLock("account:2", () => send())).toBe("409 try-again");

    const openPage = (login: string): Promise<Response> =>
      fetch(`${replica.url}/locks/`, { headers: { authorization: `Basic ${btoa(login)}` } });
    expect((await openPage("operator:wrong")).status).toBe(401);
    expect((await openPage("operator:secret")).status).toBe(200);

    // This request is blocked until the replica has stopped listening.
    await database.query("BEGIN; LOCK accounts");
    const inFlight = send();
    await vi.waitUntil(() => locker.isLocked("account:1"), 30_000);
    const exitCode = replica.stop();
    await vi.waitUntil(async () => !(await replica.isReady()), 30_000);
    await database.query("COMMIT");
    expect([await inFlight, await exitCode]).toEqual(["201 paid", 0]);
    expect([await locker.isLocked("account:1"), await locker.isLocked("scheduler")]).toEqual([false, false]);

    const { rows } = await database.query("SELECT balance FROM accounts ORDER BY id");
    expect(rows).toEqual([{ balance: "40" }, { balance: "60" }]);
  });
});

async function startBehindPooler() {
  const server = await startPostgres();
  onTestFinished(() => server.stop());
  const pooler = await startPgbouncer(server.port, { poolSize: 20 });
  onTestFinished(() => pooler.stop());

  const database = new pg.Client(server.url);
  await database.connect();
  onTestFinished(() => database.end());
  await database.query(readFileSync(`${root}examples/payment-service.sql`, "utf8"));
  await database.query("INSERT INTO accounts VALUES (1, 100), (2, 0)");

  const env = { QUORUM_LOCK_BACKENDS: pooler.url, DATABASE_URL: pooler.url, DASHBOARD_PASSWORD: "secret" };
  return { replica: await startReplica(await freePort(), env), database, backends: [pooler.url] };
}
