/** A statement reads a row, and writes it a moment later. Another client may change it in between. */
import { expect } from "vitest";
import { statementsOn } from "../../../src/backends/postgres/statements.js";
import { acquire, ALICE, BOB, eventually, grant } from "../../tools/kit.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { test } from "./kit.ts";

/** Holds up every insert while another session has the advisory lock. It polls, since our statements set `lock_timeout`. */
const PAUSE_INSERTS = `CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    WHILE NOT pg_try_advisory_xact_lock_shared(1) LOOP PERFORM pg_sleep(0.005); END LOOP; RETURN NEW;
  END $$;
  CREATE TRIGGER pause BEFORE INSERT ON quorum_lock FOR EACH ROW EXECUTE FUNCTION pause()`;

await describeWithServer("postgres", "between a read and its write", () => {
  test.for([
    ["locked", `owner = '${BOB}', fence = counter`],
    ["reserved", "owner = 'ql_0123456789abcdef|1'"],
  ])("an acquire doesn't take a key that has just been %s", async ([, columns], { inUse }) => {
    const { session, client } = await inUse();
    await grant(session, "k");
    await session.release("k", ALICE);
    await client.query(`${PAUSE_INSERTS}; SELECT pg_advisory_lock(1)`);

    const acquiring = acquire(session, "k");
    await eventually("the acquire has read the row", async () => {
      return (await client.query("SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'")).rowCount === 1;
    });
    await client.query(`UPDATE quorum_lock SET ${columns}, expires_at = now() + '10 s' WHERE key = 'k'`);
    await client.query("SELECT pg_advisory_unlock(1)");

    expect((await acquiring).kind).toBe("held");
  });

  test("a purge keeps a row that is in use again", async ({ inUse }) => {
    const { session, client } = await inUse();
    await grant(session, "k");

    await client.query(statementsOn("quorum_lock").purge.text, [[Buffer.from("k")]]);

    expect((await session.inspect("k")).lock?.owner).toBe(ALICE);
  });
});
