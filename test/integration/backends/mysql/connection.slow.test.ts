/** The adapter's own connections, which it opens with the settings of the caller's client. */
import { createConnection } from "mysql2";
import { expect } from "vitest";
import { mysql } from "../../../../src/backends/mysql.js";
import { ALICE, expectFault, grant, IN_TIME_MS, placeOn, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startMysql } from "../../../support/servers/start-sql.js";
import { test as plainTest } from "./kit.js";

const test = plainTest.extend<{ readonly place: { readonly url: string; readonly table: string } }>({
  place: placeOn(
    () => startMysql("mariadb"),
    (port, n) => ({ url: `mysql://test@127.0.0.1:${port}/test`, table: `place${n}` }),
  ),
});

await describeWithServer("mariadb", "a connection", () => {
  test("can be modeled on a single connection or a pooled one, which stays open", async ({
    place,
    pool,
    session,
    after,
  }) => {
    const [single, pooled] = [createConnection(place.url), await pool(place).getConnection()];
    after(() => single.end());

    for (const [key, client] of Object.entries({ single, pooled })) {
      const opened = session(mysql(client, { table: place.table }));
      await putInService(opened);
      await grant(opened, key);
      await opened.close();
    }
    await single.promise().ping();
    await pooled.ping();
  });

  test("that is modeled on a single connection reports a failed login", async ({ place, session }) => {
    const single = createConnection(place.url.replace("test@", "test:wrong@")).on("error", () => undefined);
    await expectFault(session(mysql(single)).status(), "BACKEND_AUTH", /1045/);
  });

  test("goes to the client's Unix socket instead of its host", async ({ place, pool, session }) => {
    const opened = session(mysql(pool(place, { socketPath: "/nowhere.sock" })));
    await expectFault(opened.status(), "BACKEND_NOT_CONNECTED", /ENOENT/);
  });

  test("is kept while the server is working on its slow statement", async ({ place, pool, ready }) => {
    const { table } = place;
    const session = await ready(place, { table });
    await pool(place).query(`CREATE TRIGGER slow BEFORE INSERT ON ${table} FOR EACH ROW DO SLEEP(2)`);

    expect(await grant(session, "k")).toBeGreaterThan(0n);
  });

  test("waits for the disk only once after flushing was turned off", async ({
    place,
    pool,
    ready,
    after,
  }) => {
    const [admin, session] = [pool(place), await ready(place, { table: place.table })];
    const token = await grant(session, "k");
    await admin.query("SET GLOBAL innodb_flush_log_at_trx_commit = 0");
    after(() => admin.query("SET GLOBAL innodb_flush_log_at_trx_commit = 1"));

    // Each wait takes 1.5 s.
    const startedAt = performance.now();
    for (let i = 0; i < 20; i++) {
      const reply = await session.extend({ key: "k", owner: ALICE, ttlMs: 15_000, token, mayHeal: false });
      expect(reply.kind).toBe("extended");
    }
    expect(performance.now() - startedAt).toBeLessThan(IN_TIME_MS);
  });
});
