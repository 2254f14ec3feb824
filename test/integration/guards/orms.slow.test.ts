/** Drizzle, Kysely and hand-written transactions on the `tx` of a guarded transaction. */
import { sql as drizzleSql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { Kysely, Migrator, PostgresDialect, sql as kyselySql } from "kysely";
import pg from "pg";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { postgresGuard, type PostgresGuard } from "../../../src/guard/postgres.js";
import { layersOf } from "../../../src/guard/shared/server-error.js";
import { isLockLost, OutcomeUnknownError } from "../../../src/index.js";
import { loseLease } from "../../../src/testing/index.js";
import { eventually } from "../../support/kit.js";
import { describeWithServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";
import { watchedLocker } from "./ended-lease.js";
import { settled } from "./sql.js";

type Run = (sql: string) => Promise<unknown>;
interface Orm {
  readonly run: Run;
  transaction(work: (run: Run) => Promise<unknown>): Promise<unknown>;
}

const kyselyOn = (pool: pg.Pool) => new Kysely<unknown>({ dialect: new PostgresDialect({ pool }) });

/** The compiler checks that neither needs a cast. */
const ORMS: Readonly<Record<string, (tx: pg.Pool) => Orm>> = {
  Drizzle(tx) {
    const orm = drizzle({ client: tx });
    return {
      run: async (sql) => orm.execute(drizzleSql.raw(sql)),
      transaction: (work) => orm.transaction((own) => work(async (sql) => own.execute(drizzleSql.raw(sql)))),
    };
  },
  Kysely(tx) {
    const orm = kyselyOn(tx);
    return {
      run: (sql) => kyselySql.raw(sql).execute(orm),
      transaction: (work) =>
        orm.transaction().execute((own) => work((sql) => kyselySql.raw(sql).execute(own))),
    };
  },
};

const LEASE = { key: "ledger", token: 1 };
const DIVISION_BY_ZERO = "22012";
const pay = (amount: number): string => `INSERT INTO ledger VALUES (${amount})`;
const decline = (): Promise<never> => Promise.reject(new Error("declined"));

await describeWithServers(["postgres", "postgres-18"], "a transaction on a guard's tx", (name) => {
  let server: RunningServer;
  let pool: pg.Pool;
  let db: PostgresGuard<pg.Pool>;
  beforeAll(async () => {
    server = await startPostgres({ args: ["-c", "fsync=off"] }, name);
    pool = new pg.Pool({ connectionString: server.url });
    db = postgresGuard(pool);
    await db.createTable();
    await pool.query("CREATE TABLE ledger (amount int PRIMARY KEY)");
  });
  beforeEach(async () => void (await pool.query("DELETE FROM ledger")));
  afterAll(async () => {
    await pool?.end();
    await server?.stop();
  });

  const paid = async (): Promise<number[]> =>
    (await pool.query("SELECT amount FROM ledger ORDER BY amount")).rows.map(({ amount }) => amount);

  describe.each(Object.entries(ORMS))("with %s", (_, ormOn) => {
    const guarded = (work: (orm: Orm) => Promise<unknown>) => db.transaction(LEASE, (tx) => work(ormOn(tx)));

    test("commits only with the guard", async () => {
      await guarded(async (orm) => {
        await orm.transaction((run) => run(pay(1)));
        await orm.transaction((run) => run(pay(2)).then(() => orm.run(pay(3))));
        expect(await paid()).toEqual([]);
      });
      await settled(guarded((orm) => orm.transaction((run) => run(pay(4))).then(decline)));
      expect(await paid()).toEqual([1, 2, 3]);
    });

    test("its rollback fails the guarded transaction, even if its error is caught", async () => {
      let caught: unknown;
      const outcome = guarded(async (orm) => {
        await orm.run(pay(1));
        caught = await settled(orm.transaction((run) => run(pay(2)).then(decline)));
      });
      await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK" });
      expect([caught, await paid()]).toEqual([new Error("declined"), []]);
    });

    test("the error that has caused its rollback reaches the caller", async () => {
      await expect(guarded((orm) => orm.transaction(decline))).rejects.toEqual(new Error("declined"));
      const error = await settled(guarded((orm) => orm.transaction((run) => run("SELECT 1 / 0"))));
      expect(layersOf(error).map(({ code }) => code)).toContain(DIVISION_BY_ZERO);
      expect(error).not.toMatchObject({ code: "ROLLED_BACK" });
    });

    test("a statement that is refused after its rollback doesn't replace that error", async () => {
      const outcome = guarded((orm) =>
        orm
          .transaction(decline)
          .catch((error: unknown) => settled(orm.run(pay(1))).then(() => Promise.reject(error))),
      );
      await expect(outcome).rejects.toEqual(new Error("declined"));
      const refused = guarded((orm) => settled(orm.transaction(decline)).then(() => orm.run(pay(1))));
      await expect(refused).rejects.toMatchObject({ code: "ROLLED_BACK" });
    });

    test("a savepoint inside it undoes only a part", async () => {
      await guarded((orm) =>
        orm.transaction(async (run) => {
          for (const sql of [pay(1), "SAVEPOINT mine", pay(2)]) await run(sql);
          await run(pay(1)).catch(() => run("ROLLBACK TO SAVEPOINT mine"));
        }),
      );
      expect(await paid()).toEqual([1]);
    });

    // Older servers refuse this in any transaction.
    test.runIf(name === "postgres-18")("can use a value that it has added to a new enum", async () => {
      await guarded((orm) =>
        orm.transaction(async (run) => {
          await run("CREATE TYPE status AS ENUM ('open')");
          await run("ALTER TYPE status ADD VALUE 'draft'");
          await run("SELECT 'draft'::status");
          await run("DROP TYPE status");
        }),
      );
    });

    test("doesn't report a commit after a failed statement", async () => {
      const outcome = guarded((orm) =>
        orm.transaction((run) => run(pay(1)).then(() => settled(run(pay(1))))),
      );
      await expect(outcome).rejects.toThrow(/Failed query: commit|transaction is aborted/);
      expect(await paid()).toEqual([]);
    });

    test("two at once fail the guarded transaction, even if their errors are swallowed", async () => {
      const outcome = guarded((orm) =>
        Promise.allSettled([1, 2].map((amount) => orm.transaction((run) => run(pay(amount))))),
      );
      await expect(outcome).rejects.toMatchObject({
        code: "NO_TRANSACTION",
        message: expect.stringContaining("a second BEGIN"),
      });
      expect(await paid()).toEqual([]);
    });

    test.for(["inside", "outside"])(
      "a lock that is lost %s it gives the guard's own error",
      async (where) => {
        const { locker } = watchedLocker();
        const error = await settled(
          locker.withLock("lost", (lease) =>
            db.transaction(lease, (tx) => {
              const work = (run: Run) => run(pay(1)).then(() => loseLease(lease).then(() => run(pay(2))));
              return where === "inside" ? ormOn(tx).transaction(work) : work(ormOn(tx).run);
            }),
          ),
        );
        expect(error).toMatchObject({ code: "ROLLED_BACK" });
        expect([isLockLost(error), await paid()]).toEqual([true, []]);
      },
    );
  });

  test.for(
    [
      ["BEGIN"],
      ["BEGIN", "BEGIN"],
      ["BEGIN ISOLATION LEVEL SERIALIZABLE"],
      ["START TRANSACTION READ ONLY"],
      ["BEGIN; COMMIT"],
      ["BEGIN", "COMMIT", "COMMIT"],
      ["ROLLBACK"],
      ["BEGIN", "COMMIT AND CHAIN"],
      ["BEGIN", "COMMIT; SELECT 1"],
      ["BEGIN", "PREPARE TRANSACTION 'mine'"],
    ].map((statements) => ({ statements })),
  )("$statements commits nothing", async ({ statements }) => {
    const outcome = db.transaction(LEASE, async (tx) => {
      for (const sql of [pay(1), ...statements]) await settled(tx.query(sql));
    });
    await expect(outcome).rejects.toMatchObject({ code: "NO_TRANSACTION" });
    expect(await paid()).toEqual([]);
  });

  test("every spelling works, on a client from connect", async () => {
    const statements = [
      "begin;",
      pay(1),
      "END WORK -- done",
      "/* again */ START TRANSACTION",
      pay(2),
      "commit transaction",
    ];
    const commands = await db.transaction(LEASE, async (tx) => {
      const client = await tx.connect();
      const results = await Promise.all(statements.map((text) => client.query({ text })));
      client.release();
      return results.map(({ command }) => command);
    });
    expect(commands).toEqual(["BEGIN", "INSERT", "COMMIT", "BEGIN", "INSERT", "COMMIT"]);
    expect(await paid()).toEqual([1, 2]);
  });

  test.for(["ROLLBACK", "abort work;"])("%s resolves, and every later statement fails", async (rollback) => {
    const errors: unknown[] = [];
    const outcome = db.transaction(LEASE, async (tx) => {
      for (const sql of ["BEGIN", pay(1), rollback, pay(2), "BEGIN", "COMMIT"])
        errors.push(await settled(tx.query(sql)));
    });
    const refused = { code: "ROLLED_BACK" };
    await expect(outcome).rejects.toMatchObject(refused);
    expect(errors).toMatchObject([undefined, undefined, undefined, refused, refused, refused]);
    expect(await paid()).toEqual([]);
  });

  test("a rollback for a shutdown is neither a rejection nor a lost lock", async () => {
    const [{ locker, rejections }, stop] = [watchedLocker(), new AbortController()];
    let error: unknown;
    await locker.runAsLeader("stopping", { signal: stop.signal }, async (lease) => {
      error = await settled(db.transaction(lease, () => stop.abort()));
    });
    expect([error, isLockLost(error), rejections]).toMatchObject([{ code: "ROLLED_BACK" }, false, []]);
  });

  test("the guard's error doesn't replace one that reports an unknown outcome", async () => {
    const unknown = new OutcomeUnknownError("another");
    const outcome = db.transaction(LEASE, (tx) => tx.query("COMMIT").catch(() => Promise.reject(unknown)));
    await expect(outcome).rejects.toBe(unknown);
  });

  test("a migrator that loses its lock leaves no advisory lock in the pool", async () => {
    const { locker } = watchedLocker();
    const outcome = locker.withLock("migrations", (lease) =>
      db.transaction(lease, async (tx) => {
        const provider = { getMigrations: async () => ({ first: { up: () => loseLease(lease) } }) };
        throw (await new Migrator({ db: kyselyOn(tx), provider }).migrateToLatest()).error;
      }),
    );
    await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK" });
    await advisoryLockIsGone();
  });

  test.for([
    ["throws", decline, { message: "declined" }],
    [
      "has a bad statement",
      (orm: Kysely<unknown>) => kyselySql`SELECT 1 / 0`.execute(orm),
      { code: DIVISION_BY_ZERO },
    ],
  ] as const)("Kysely's migrator reports the error of a migration that %s", async ([, up, error]) => {
    const outcome = db.transaction(LEASE, async (tx) => {
      const provider = {
        getMigrations: async () => ({ first: { up: async (orm: Kysely<unknown>) => void (await up(orm)) } }),
      };
      throw (await new Migrator({ db: kyselyOn(tx), provider }).migrateToLatest()).error;
    });
    await expect(outcome).rejects.toMatchObject(error);
    await advisoryLockIsGone();
  });

  async function advisoryLockIsGone(): Promise<void> {
    await eventually(
      "the advisory lock is gone",
      async () => (await pool.query("SELECT FROM pg_locks WHERE locktype = 'advisory'")).rowCount === 0,
    );
  }
});
