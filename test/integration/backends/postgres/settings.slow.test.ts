/** Settings that an administrator has changed for the server or the table. */
import { expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { ALICE, eventually, expectFault, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { as, test } from "./kit.js";

const KEYS = Array.from({ length: 20 }, (_, i) => `order:${i}`);

await describeWithServer("postgres", "an administrator's settings", () => {
  test("make no difference to batches of locks", async ({ postgresServer, ready, admin }) => {
    const settings = ["array_nulls=off", "enable_indexscan=off", "enable_nestloop=off"];
    const server = await postgresServer(settings.flatMap((setting) => ["-c", setting]));
    const [session, client] = [await ready(server), await admin(server)];
    await client.query(`INSERT INTO quorum_lock (key, counter, expires_at, retain_until)
      SELECT ('a' || n)::bytea, 1, now(), now() + interval '1 day' FROM generate_series(1, 20000) AS n`);

    const extend = async (key: string) => {
      const token = await grant(session, key);
      return (await session.extend({ key, owner: ALICE, ttlMs: 15_000, token, mayHeal: false })).kind;
    };
    expect(await Promise.all(KEYS.map(extend))).toEqual(KEYS.map(() => "extended"));
    await Promise.all(KEYS.map((key) => session.release(key, ALICE)));

    // A process reports its statistics when it ends.
    await session.close();
    await eventually("the end of its connections", async () => {
      const { rowCount } = await client.query(
        "SELECT FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()",
      );
      return rowCount === 0;
    });
    const { rows } = await client.query<{ read: number }>(
      "SELECT (seq_tup_read + idx_tup_fetch)::int AS read FROM pg_stat_user_tables WHERE relname = 'quorum_lock'",
    );
    expect(rows[0]?.read, "rows that were read").toBeLessThan(20_000);
    expect(server.log()).not.toContain('"NULL"');
  });

  test("can't make a held key look free through row-level security", async ({ inUse, pool, session }) => {
    const { server, session: holder, client } = await inUse();
    await grant(holder, "k");
    await client.query(`CREATE ROLE reader LOGIN; GRANT USAGE ON SCHEMA quorum_lock TO reader;
      GRANT ALL ON quorum_lock TO reader; ALTER TABLE quorum_lock ENABLE ROW LEVEL SECURITY`);
    const reader = session(postgres(pool(as("reader", server))));

    await expectFault(reader.peekAtKeys(["k"]), "BACKEND_NO_PERMISSION", /CREATE POLICY/);
    await client.query("CREATE POLICY quorum_lock ON quorum_lock TO reader USING (true)");
    expect((await reader.inspect("k")).lock?.owner).toBe(ALICE);
  });
});
