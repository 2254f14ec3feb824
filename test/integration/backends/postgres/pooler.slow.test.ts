/** PostgreSQL behind a PgBouncer with pool_mode = transaction. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { acquire, ALICE, BOB, eventually, expectFault, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startPostgres } from "../../../support/servers/start-sql.js";
import { startPgbouncer, type RunningPooler } from "../../../support/servers/start-pgbouncer.js";
import { freshPlace } from "../every/store.js";
import { test } from "./kit.js";

await describeWithServer("pgbouncer", "a lock through a pooler", () => {
  let server: RunningServer;
  let pooler: RunningPooler;
  beforeAll(async () => {
    server = await startPostgres();
    pooler = await startPgbouncer(server.port, { poolSize: 20 });
  });
  afterAll(async () => {
    await pooler?.stop();
    await server?.stop();
  });

  test("leaves no setting, prepared statement or LISTEN on shared connections", async ({
    after,
    pool,
    locker,
  }) => {
    const own = await startPgbouncer(server.port, { poolSize: 1 });
    after(() => own.stop());
    const service = pool(own);
    const state = async (): Promise<unknown> => {
      const settings = "SELECT name, setting FROM pg_settings WHERE source = 'session' ORDER BY name";
      const prepared = "SELECT name FROM pg_prepared_statements";
      const heard = "SELECT pg_listening_channels()";
      const rows = [];
      for (const text of [settings, prepared, heard]) rows.push((await service.query(text)).rows);
      return rows;
    };
    const before = await state();
    const table = freshPlace();
    const backends = [postgres(service, { table })];
    const [one, other] = [locker({ backends }), locker({ backends })];
    const lease = await one.acquire("k");
    const waiting = other.acquire("k", { waitMs: 20_000 });
    await Promise.all(["a", "b", "c"].map((key) => one.withLock(key, () => undefined)));
    await lease.release();
    await (await waiting).release();
    expect(await state()).toEqual(before);
  });

  test("a user that the pooler does not know gets an authentication error, not a connection error", async ({
    pool,
    session,
  }) => {
    const opened = session(postgres(pool({ url: pooler.url.replace("postgres@", "unknown@") })));
    await expectFault(acquire(opened, "k"), "BACKEND_AUTH", /login failed/);
  });

  test("nothing is granted after the pooler has switched to a promoted standby", async ({
    after,
    admin,
    ready,
  }) => {
    const [own, front] = await ownPair();
    after(() => own.stop());
    after(() => front.stop());
    const session = await ready(front);
    await grant(session, "k", { ttlMs: 60_000 });
    await own.kill();
    await writeFile(join(own.dir, "data", "standby.signal"), "");
    await own.restart("kept");
    const client = await admin(own);
    await eventually("it is promoted", () => client.query("SELECT pg_promote()"));
    const kinds: string[] = [];
    await eventually("it is quarantined", async () => {
      const { kind } = await acquire(session, `k${kinds.length}`, { owner: BOB });
      kinds.push(kind);
      return kind === "quarantined";
    });
    expect(new Set(kinds)).toEqual(new Set(["quarantined"]));
    expect((await session.inspect("k")).lock?.owner).toBe(ALICE);
  });
});

/** A server and a pooler that no other test uses. */
async function ownPair(): Promise<readonly [RunningServer, RunningPooler]> {
  const server = await startPostgres({ args: ["-c", "restore_command=false"] });
  return [server, await startPgbouncer(server.port)];
}
