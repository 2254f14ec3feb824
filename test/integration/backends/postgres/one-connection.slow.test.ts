import { expect } from "vitest";
import { acquire, ALICE, expectFault, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startPgbouncer } from "../../../support/servers/start-pgbouncer.js";
import { startTcpProxy } from "../../../support/servers/tcp-proxy.js";
import {
  expectOneConnection,
  expectRenewalsBesideLockedRows,
  expectStalledWriteIsKept,
} from "../every/one-connection.js";
import { test } from "./kit.js";

/** Writes wait for as long as the table has a row. */
const STALL = `CREATE TABLE stall AS SELECT 1;
  CREATE FUNCTION wait() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN WHILE EXISTS (SELECT FROM public.stall) LOOP PERFORM pg_sleep(0.02); END LOOP; RETURN NEW; END';
  CREATE TRIGGER wait BEFORE INSERT ON quorum_lock FOR EACH ROW EXECUTE FUNCTION wait()`;

await describeWithServer("postgres", "a host on PostgreSQL", () => {
  test("uses one connection for concurrent requests", async ({ postgresServer, ready, after }) => {
    const { url, port } = await postgresServer();
    const proxy = await startTcpProxy({ targetPort: port });
    after(() => proxy.close());
    await expectOneConnection(await ready({ url: url.replace(`:${port}`, `:${proxy.port}`) }), proxy);
  });

  test("renews its leases while it waits for rows that another transaction has locked", async ({ inUse }) => {
    const { session, client } = await inUse();
    await expectRenewalsBesideLockedRows(session, async (keys) => {
      await client.query("BEGIN");
      await client.query("SELECT FROM quorum_lock WHERE key = ANY($1) FOR UPDATE", [keys]);
    });
  });

  test("doesn't keep waiting on its connection for a row that is locked", async ({ inUse }) => {
    const { session, client } = await inUse();
    await grant(session, "stuck").then(() => session.release("stuck", ALICE));
    await client.query("BEGIN");
    await client.query("SELECT FROM quorum_lock WHERE key = 'stuck' FOR UPDATE");
    await expectFault(acquire(session, "stuck"), "BACKEND_BUSY");

    let isOver = false;
    const again = expectFault(acquire(session, "stuck"), "BACKEND_BUSY").finally(() => (isOver = true));
    const waits = new Set<string>();
    // oxlint-disable-next-line no-unmodified-loop-condition -- the promise above sets it
    while (!isOver) {
      const { rows } = await client.query<{ since: string }>(
        "SELECT waitstart::text AS since FROM pg_locks WHERE waitstart IS NOT NULL AND pg_backend_pid() = ANY(pg_blocking_pids(pid))",
      );
      for (const { since } of rows) waits.add(since);
    }
    await again;
    // Only the fast path, which tries once, doesn't check first.
    expect(waits.size).toBeLessThanOrEqual(1);
  });
});

await describeWithServer("pgbouncer", "a host whose write has stalled", () => {
  test.for(["directly", "through a pooler"])(
    "keeps its connection, %s",
    async (how, { postgresServer, ready, admin, after }) => {
      const server = await postgresServer();
      const pooler = how === "directly" ? undefined : await startPgbouncer(server.port);
      after(() => pooler?.stop());
      const { url } = pooler ?? server;
      const port = Number(new URL(url).port);
      const proxy = await startTcpProxy({ targetPort: port });
      after(() => proxy.close());

      const session = await ready({ url: url.replace(`:${port}`, `:${proxy.port}`) });
      await expectStalledWriteIsKept(session, proxy, async () => {
        const operator = await admin(server);
        await operator.query(STALL);
        return () => operator.query("DELETE FROM stall");
      });
    },
  );
});
