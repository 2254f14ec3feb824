/**
 * What may happen between a read and the write that is based on it, other than in `../every/conflicts.ts`.
 */
import { expect } from "vitest";
import { mysql } from "../../../../src/backends/mysql.js";
import { purge } from "../../../../src/backends/mysql/statements.js";
import type { BackendError } from "../../../../src/core/errors/errors.js";
import { EMPTY_RECORD } from "../../../../src/core/protocol/lock-record.js";
import { lockWrite } from "../../../../src/core/store/records.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import { DEPLOYMENT, grant, placeOn } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { startMysql } from "../../../support/servers/start-sql.js";
import { pendingWrites } from "../every/pending-writes.js";
import { USES } from "../every/uses.js";
import { test as plainTest } from "./kit.js";

await describeWithServers(
  [{ nightly: "mariadb" }, "mysql-8.4", "mysql-9"],
  "between a read and its write",
  (product) => {
    const test = plainTest.extend<{ readonly place: { readonly url: string; readonly table: string } }>({
      place: placeOn(
        () => startMysql(product),
        (port, n) => ({ url: `mysql://test@127.0.0.1:${port}/test`, table: `place${n}` }),
      ),
    });

    // `read_only` doesn't stop this user, who may do everything.
    test.for([
      ["an insert", ["new"]],
      ["an update", ["a"]],
      ["a batch of inserts", ["new", "newer"]],
      ["a batch of updates", ["a", "b"]],
    ] as const)("a demotion stops %s", async ([, keys], { place, pool, ready, after }) => {
      const { table } = place;
      const [admin, session] = [pool(place), await ready(place, { table })];
      for (const key of ["a", "b"]) await grant(session, key);
      const store = mysql(admin, { table }).open(DEPLOYMENT);
      after(() => store.close());
      const [first = expect.fail("no keys"), ...rest] = await Promise.all(
        keys.map(async (key) =>
          lockWrite(key, EMPTY_RECORD, await readKey(store, key, { mayLockForMs: undefined })),
        ),
      );
      const [before] = await admin.query(`SELECT * FROM ${table}`);

      await admin.query("SET GLOBAL read_only = 1");
      after(() => admin.query("SET GLOBAL read_only = 0"));
      const outcomes = await store.write([first, ...rest], { seen: first.seen, underMetadata: true });

      expect(outcomes).toEqual(keys.map(() => "conflict"));
      expect((await admin.query(`SELECT * FROM ${table}`))[0]).toEqual(before);
    });

    test.for([
      ["a deadlock", 1213, "conflict", ["skipped", "skipped"]],
      ["a dropped table", 1146, "conflict", ["skipped", "skipped"]],
      ["an interruption", 1317, "BACKEND_BUSY", ["skipped", "skipped"]],
      ["a locked row", 1205, "BACKEND_BUSY", "BACKEND_BUSY"],
      ["a revoked privilege", 1142, "BACKEND_NO_PERMISSION", "BACKEND_NO_PERMISSION"],
    ] as const)(
      "%s (%i) gives %j for one write, and %j for a batch",
      async ([, errno, alone, batch], { place, pool, after }) => {
        const { table } = place;
        const admin = pool(place);
        const writes = await pendingWrites(mysql(admin, { table }), after);
        await admin.query(`CREATE TRIGGER ${table} BEFORE INSERT ON ${table} FOR EACH ROW
        SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = ${errno}`);

        expect(await writes.alone().catch(({ code }: BackendError) => code)).toEqual(alone);
        expect(await writes.batch().catch(({ code }: BackendError) => code)).toEqual(batch);
      },
    );

    test("a demotion stops a purge", async ({ place, pool, ready, after }) => {
      const { table } = place;
      const admin = pool(place);
      await ready(place, { table });
      await admin.query(
        `INSERT INTO ${table} SET k = 'k', counter = 1, expires_at = '2000-01-01', retain_until = '2000-01-01'`,
      );

      await admin.query("SET GLOBAL read_only = 1");
      after(() => admin.query("SET GLOBAL read_only = 0"));
      const { sql, values } = purge(table, [Buffer.from("k")]);

      expect((await admin.query(sql, [...values]))[0]).toMatchObject({ affectedRows: 0 });
    });

    test.for(Object.entries(USES))(
      "a purge keeps a row that is in use again for %s",
      async ([, use], { place, pool, ready }) => {
        const session = await ready(place, { table: place.table });
        await use(session, "k");

        const { sql, values } = purge(place.table, [Buffer.from("k")]);
        await pool(place).query(sql, [...values]);

        expect((await session.inspect("k")).counter).toBeGreaterThan(0n);
      },
    );
  },
);
