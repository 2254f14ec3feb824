/** A guarded transaction at each isolation level, on a real server. */
import { randomUUID } from "node:crypto";
import { describe, expect, onTestFinished, test } from "vitest";
import type { IsolationLevel } from "../../../src/guard/postgres.js";
import { eventually } from "../../support/kit.js";
import { settled } from "./sql.js";
import type { Driver, Pool, Tx } from "./transaction.cases.js";

const LEVELS: readonly IsolationLevel[] = [
  "read uncommitted",
  "read committed",
  "repeatable read",
  "serializable",
];

/** It needs the guard's table, and the table `ledger`. */
export function testIsolationLevels(driver: Driver, urlOf: () => string): void {
  const isMysql = driver.kind === "mysql";

  function setUp() {
    const [pool, other, observer] = [driver.open(urlOf()), driver.open(urlOf()), driver.open(urlOf())];
    onTestFinished(async () => void (await Promise.all([pool.end(), other.end(), observer.end()])));
    const key = randomUUID();
    const pay = (amount: number): string => `INSERT INTO ledger VALUES ('${key}', ${amount})`;
    const paid = async (tx: Tx): Promise<unknown[]> =>
      (await rowsOf(tx, `SELECT amount FROM ledger WHERE account = '${key}'`)).map(({ amount }) => amount);
    return { key, pool, other, observer, pay, paid };
  }

  async function rowsOf(tx: Tx, sql: string): Promise<Record<string, unknown>[]> {
    const result = await tx.query(sql);
    return Reflect.get(result as object, isMysql ? 0 : "rows") as Record<string, unknown>[];
  }

  /** MySQL's variable only shows the session's level. Its table is refreshed after 100 ms without a read. */
  async function levelOf(tx: Tx): Promise<string> {
    if (isMysql) await tx.query("DO SLEEP(0.15)");
    const [row] = await rowsOf(
      tx,
      isMysql
        ? "SELECT trx_isolation_level AS level FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = CONNECTION_ID()"
        : "SELECT current_setting('transaction_isolation') AS level",
    );
    return String(row?.["level"]).toLowerCase();
  }

  /**
   * Resolves once a guard's statement runs, which then waits for the mark. On PostgreSQL, the open
   * transaction asks, because a pooler may have no third connection.
   */
  async function untilWaiting(tx: Tx, observer: Pool): Promise<void> {
    const onMysql =
      "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE '%ON DUPLICATE KEY%' AND ID <> CONNECTION_ID()";
    const waiters = (): Promise<unknown> =>
      isMysql ? observer.rows(onMysql) : rowsOf(tx, "SELECT 1 FROM pg_locks WHERE NOT granted");
    await eventually("a guard waits", async () => ((await waiters()) as unknown[]).length > 0);
  }

  describe.for(LEVELS)("at %s", (isolationLevel) => {
    const options = { isolationLevel };

    /** The driver's error, if the server takes the snapshot before the guard's statement starts to wait. */
    async function failureAfterWait(observer: Pool): Promise<object | undefined> {
      const hasSnapshot = isolationLevel === "serializable" || isolationLevel === "repeatable read";
      if (!isMysql) return hasSnapshot ? { code: "40001", severity: "ERROR" } : undefined;

      // It is on by default since MariaDB 11.6.
      const variable = "SHOW VARIABLES WHERE Variable_name = 'innodb_snapshot_isolation' AND Value = 'ON'";
      const checksSnapshots = ((await observer.rows(variable)) as unknown[]).length > 0;
      return checksSnapshots && isolationLevel === "serializable" ? { errno: 1020 } : undefined;
    }

    /** Starts `second` while a transaction with the token 34 is open, and then commits that one. */
    async function behindCommit<T>(
      { key, other, observer, pay }: ReturnType<typeof setUp>,
      second: () => Promise<T>,
    ): Promise<T> {
      let hasPaid = false;
      const first = other.guard().transaction({ key, token: 34 }, options, async (tx) => {
        await tx.query(pay(1));
        hasPaid = true;
        await untilWaiting(tx, observer);
      });
      await eventually("the first has paid", async () => hasPaid);
      const [, result] = await Promise.all([first, second()]);
      return result;
    }

    test("the level applies to one transaction, however that ends", async () => {
      const { key, pool } = setUp();
      const [db, lease] = [pool.guard(), { key, token: 33 }];
      const usual = await db.transaction(lease, levelOf);

      expect(await db.transaction(lease, options, levelOf)).toBe(isolationLevel);
      expect(await db.transaction(lease, levelOf)).toBe(usual);
      await expect(db.transaction({ key, token: 32 }, options, levelOf)).rejects.toThrow("is stale");
      expect(await db.transaction(lease, {}, levelOf)).toBe(usual);
      await expect(db.transaction(lease, options, () => Promise.reject(new Error("no")))).rejects.toThrow(
        "no",
      );
      expect(await db.transaction(lease, levelOf)).toBe(usual);
    });

    test("a stale holder is rejected, also if it has waited for the newer one", async () => {
      const stage = setUp();
      const callback = () => expect.fail("the callback ran");
      const run = () =>
        settled(stage.pool.guard().transaction({ key: stage.key, token: 33 }, options, callback));

      const stale = { code: "STALE_TOKEN", highest: 34 };
      expect(await behindCommit(stage, run)).toMatchObject((await failureAfterWait(stage.observer)) ?? stale);
      expect(await run()).toMatchObject(stale);
    });

    test("a new holder sees its predecessor's last commit, or gets the driver's error", async () => {
      const stage = setUp();
      const run = () => stage.pool.guard().transaction({ key: stage.key, token: 35 }, options, stage.paid);

      const outcome = await behindCommit(stage, () => run().catch((error: unknown) => error));
      expect(outcome).toMatchObject((await failureAfterWait(stage.observer)) ?? [1]);
      expect(await run()).toEqual([1]);
    });
  });

  test("of two serializable transactions that depend on each other, one gets the driver's error", async () => {
    const { key, pool, other, pay, paid } = setUp();
    let reads = 0;
    const payOnce = (on: Pool, amount: number): Promise<unknown> =>
      on
        .guard()
        .transaction({ key: key + amount, token: 1 }, { isolationLevel: "serializable" }, async (tx) => {
          const before = await paid(tx);
          reads++;
          await eventually("both have read", async () => reads === 2);
          if (before.length === 0) await tx.query(pay(amount));
        });

    const outcomes = await Promise.all([settled(payOnce(pool, 1)), settled(payOnce(other, 2))]);
    expect(outcomes.filter(Boolean)).toMatchObject([isMysql ? { sqlState: "40001" } : { code: "40001" }]);
    expect(await pool.guard().transaction({ key, token: 1 }, paid)).toHaveLength(1);
  });

  test.runIf(isMysql)("the level applies on a connection without autocommit, after a read", async () => {
    const { key, pool } = setUp();
    await pool.rows("SET autocommit = 0");
    await pool.rows("SELECT * FROM ledger LIMIT 1");
    const level = pool.guard().transaction({ key, token: 1 }, { isolationLevel: "serializable" }, levelOf);
    expect(await level).toBe("serializable");
  });
}
