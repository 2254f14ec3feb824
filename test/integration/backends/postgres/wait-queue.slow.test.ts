/** Waiters for a lock in a real PostgreSQL are notified. */
import { afterAll, beforeAll, expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { acquire, ALICE, BOB, eventually, expectFault, grant, proposal } from "../../../support/kit.js";
import { pendingWrites } from "../every/pending-writes.js";
import { freshPlace } from "../every/store.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startPostgres } from "../../../support/servers/start-sql.js";
import { test } from "./kit.js";

const LISTENING = `SELECT count(*)::int AS n FROM pg_stat_activity WHERE query LIKE 'LISTEN%' OR query = 'SELECT 1'`;

await describeWithServer("postgres", "waiting for a lock in PostgreSQL", () => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startPostgres();
  });
  afterAll(() => server.stop());

  test("the connection for notifications is only open while there are waiters", async ({
    pool,
    admin,
    locker,
  }) => {
    const table = freshPlace();
    const client = await admin(server);
    const listening = async (): Promise<number> =>
      ((await client.query(LISTENING)).rows as { n: number }[])[0]?.n ?? -1;
    const [one, other] = [1, 2].map(() => locker({ backends: [postgres(pool(server), { table })] }));
    await eventually("those of other tests are gone", async () => (await listening()) === 0);
    const lease = await one?.acquire("k");
    expect(await listening()).toBe(0);
    const waiting = other?.acquire("k", { waitMs: 20_000 });
    await eventually("it listens", async () => (await listening()) === 1);
    await lease?.release();
    await (await waiting)?.release();
    await eventually("it listens no more", async () => (await listening()) === 0);
  });

  test("while another transaction locks the row, a waiter is refused and a release fails in time", async ({
    admin,
    ready,
  }) => {
    const table = freshPlace();
    const session = await ready(server, { table });
    await grant(session, "k");
    const client = await admin(server);
    await client.query("BEGIN");
    await client.query(`SELECT * FROM ${table} WHERE key = 'k' FOR UPDATE`);
    const ticket = { id: "1", since: 1n, waitsMs: 60_000 };
    const waits = { key: "k", owner: BOB, ttlMs: 15_000, proposal: proposal(), ticket };
    expect((await session.acquire(waits)).kind).toBe("held");
    const timeouts = (): number => server.log().split("due to lock timeout").length;
    const before = timeouts();
    await expectFault(session.release("k", ALICE), "BACKEND_BUSY");
    // The fast path waits for the row once, and the slow path for up to eight turns.
    expect(timeouts() - before).toBeGreaterThanOrEqual(2);
    expect(timeouts() - before).toBeLessThanOrEqual(1 + 8);
    await client.query("ROLLBACK");
    const { rows } = await client.query(`SELECT wait_queue FROM ${table} WHERE key = 'k'`);
    expect(rows).toEqual([{ wait_queue: null }]);
    expect(await session.release("k", ALICE)).toBe("released");
  });

  test("a server that cannot notify releases locks all the same, but no other error is ignored", async ({
    admin,
    ready,
  }) => {
    const table = freshPlace();
    const opened = await ready(server, { table });
    const client = await admin(server);
    // Simulates a full queue of notifications.
    await client.query(`CREATE FUNCTION full_queue() RETURNS trigger LANGUAGE plpgsql AS
        $$ BEGIN RAISE EXCEPTION 'too many notifications in the NOTIFY queue' USING ERRCODE = '54000'; END $$;
      CREATE TRIGGER full_queue BEFORE UPDATE ON ${table} FOR EACH ROW
        WHEN (NEW.fence IS NULL AND NEW.owner IS NOT NULL) EXECUTE FUNCTION full_queue()`);
    await grant(opened, "k");
    const ticket = { id: "1", since: 1n, waitsMs: 60_000 };
    await opened.acquire({ key: "k", owner: BOB, ttlMs: 15_000, proposal: proposal(), ticket });
    expect(await opened.release("k", ALICE)).toBe("released");
    expect((await acquire(opened, "k", { owner: BOB })).kind).toBe("granted");
    expect(await opened.forceRelease("k")).toBe(true);

    await client.query(`DROP TRIGGER full_queue ON ${table};
      ALTER TABLE ${table} ADD CONSTRAINT unreserved CHECK (fence IS NOT NULL OR owner IS NULL) NOT VALID`);
    await grant(opened, "k");
    await opened.acquire({ key: "k", owner: BOB, ttlMs: 15_000, proposal: proposal(), ticket });
    await expectFault(opened.release("k", ALICE), "BACKEND_REFUSED", /unreserved/);
  });

  test("a batch skips the keys that have waiters, whose tickets it would drop", async ({ pool, after }) => {
    const { a, b, batch } = await pendingWrites(postgres(pool(server), { table: freshPlace() }), after);
    const queue = { waiting: [{ id: "1", since: 1n, until: 1 }], reserved: undefined };
    const queued = { ...a, value: { ...a.value, queue } };

    expect(await batch([queued, { ...queued, name: "c" }])).toEqual(["skipped", "skipped"]);
    expect(await batch([queued, b])).toEqual(["skipped", "written"]);
  });

  test("malformed tickets are ignored", async ({ admin, ready }) => {
    const table = freshPlace();
    const session = await ready(server, { table });
    await grant(session, "k");
    const times = `${"7".padStart(20, "0")} ${String(Date.now() + 60_000).padStart(16, "0")}`;
    const tickets = [null, "junk", `${times} other_channel|1`, `${times} ql_0123456789abcdef|2`];
    await (await admin(server)).query(`UPDATE ${table} SET wait_queue = $1 WHERE key = 'k'`, [tickets]);

    expect((await session.inspect("k")).waiting).toEqual({ tickets: 1, since: 7n });
  });

  test("the holder has no ticket, even if an extension created its lock again before the acquire", async ({
    admin,
    ready,
  }) => {
    const table = freshPlace();
    const session = await ready(server, { table });
    const client = await admin(server);
    await grant(session, "k", { ttlMs: 200 });
    const ticket = { id: "1", since: 1n, waitsMs: 60_000 };
    const waits = { key: "k", owner: BOB, ttlMs: 5_000, proposal: proposal(), ticket };
    expect((await session.acquire(waits)).kind).toBe("held");
    const recreation = { key: "k", owner: BOB, ttlMs: 5_000, token: 1n, mayHeal: true };
    await eventually("the lock expires", async () => (await session.extend(recreation)).kind === "recreated");
    expect((await session.acquire(waits)).kind).toBe("granted");
    const { rows } = await client.query(`SELECT wait_queue FROM ${table} WHERE key = 'k'`);
    expect(rows).toEqual([{ wait_queue: null }]);
  });
});
