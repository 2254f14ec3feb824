/** A statement reads a row, and writes it a moment later. Another client may change it in between. */
import { expect } from "vitest";
import type pg from "pg";
import { postgres } from "../../../../src/backends/postgres.js";
import { EMPTY_RECORD } from "../../../../src/core/protocol/lock-record.js";
import { READ_ONLY } from "../../../../src/core/session/session-metadata.js";
import { lockWrite } from "../../../../src/core/store/records.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import { statementsOn } from "../../../../src/backends/postgres/statements.js";
import { acquire, ALICE, BOB, DEPLOYMENT, eventually, expectFault, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { pendingWrites } from "../every/pending-writes.js";
import { USES } from "../every/uses.js";
import { test } from "./kit.js";

/**
 * Holds up every insert while another session has the advisory lock. It polls, since our statements set
 * `lock_timeout`.
 */
const PAUSE_INSERTS = `CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    WHILE NOT pg_try_advisory_xact_lock_shared(1) LOOP PERFORM pg_sleep(0.005); END LOOP; RETURN NEW;
  END $$;
  CREATE TRIGGER pause BEFORE INSERT ON quorum_lock FOR EACH ROW EXECUTE FUNCTION pause()`;

/** Runs the statement `change` when `write` has read its row, but not yet written it. */
async function overtaken<T>(client: pg.Client, write: () => Promise<T>, change: string): Promise<T> {
  await client.query(`${PAUSE_INSERTS}; SELECT pg_advisory_lock(1)`);
  const writing = write();
  await eventually("the write has read the row", async () => {
    return (await client.query("SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'")).rowCount === 1;
  });
  await client.query(change);
  await client.query("SELECT pg_advisory_unlock(1)");
  return writing;
}

await describeWithServer("postgres", "between a read and its write", () => {
  test.for([
    ["locked", `owner = '${BOB}', fence = counter`],
    ["reserved", "owner = 'ql_0123456789abcdef|1'"],
  ])("an acquire doesn't take a key that has just been %s", async ([, columns], { inUse }) => {
    const { session, client } = await inUse();
    await grant(session, "k");
    await session.release("k", ALICE);

    const change = `UPDATE quorum_lock SET ${columns}, expires_at = now() + '10 s' WHERE key = 'k'`;
    expect((await overtaken(client, () => acquire(session, "k"), change)).kind).toBe("held");
  });

  test("a batch doesn't replace a lock that has just been written", async ({ inUse, pool, after }) => {
    const { server, session, client } = await inUse();
    const store = postgres(pool(server)).open(DEPLOYMENT);
    after(() => store.close());
    await grant(session, "k");
    const seen = await readKey(store, "k", READ_ONLY);
    const write = lockWrite("k", { ...EMPTY_RECORD, counter: 1n }, seen);
    const swap = () => store.write([write, { ...write, name: "deleted" }], { seen, underMetadata: true });

    expect(await overtaken(client, swap, `UPDATE quorum_lock SET owner = '${BOB}' WHERE key = 'k'`)).toEqual([
      "conflict",
      "conflict",
    ]);
  });

  test("a write follows a table that has moved, and conflicts if it is gone", async ({
    inUse,
    pool,
    after,
  }) => {
    const { server, client } = await inUse();
    const writes = await pendingWrites(postgres(pool(server)), after);

    await client.query("ALTER TABLE quorum_lock SET SCHEMA public");
    expect(await writes.alone()).toBe("written");
    await client.query("DROP TABLE quorum_lock");
    expect(await writes.batch([writes.b])).toEqual(["conflict"]);
  });

  test("a write of the metadata record waits eight times for its locked row", async ({
    inUse,
    pool,
    after,
  }) => {
    const { server, client } = await inUse();
    const writes = await pendingWrites(postgres(pool(server)), after);
    // A rollback doesn't undo a sequence's count.
    await client.query(`CREATE SEQUENCE public.tries;
      ALTER TABLE quorum_lock ADD try int; ALTER TABLE quorum_lock ALTER try SET DEFAULT nextval('public.tries')`);
    await client.query("BEGIN; SELECT FROM quorum_lock FOR UPDATE");

    await expectFault(writes.metadata(), "BACKEND_BUSY", /55P03/);
    expect((await client.query("SELECT last_value FROM tries")).rows).toEqual([{ last_value: "8" }]);
  });

  test.for(Object.entries(USES))(
    "a purge keeps a row that is in use again for %s",
    async ([, use], { inUse }) => {
      const { session, client } = await inUse();
      await use(session, "k");

      await client.query(statementsOn("quorum_lock").purge.text, [[Buffer.from("k")]]);

      expect((await session.inspect("k")).counter).toBeGreaterThan(0n);
    },
  );
});
