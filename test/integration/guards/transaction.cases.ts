/**
 * The guarded transactions on real servers. No pool here has an error listener, so an unhandled "error" event
 * fails the run.
 */
import { AsyncResource } from "node:async_hooks";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import type mysql from "mysql2";
import type pg from "pg";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { mysqlGuard } from "../../../src/guard/mysql.js";
import {
  checkPostgresToken,
  postgresGuard,
  type LeaseLike,
  type MultiLeaseLike,
  type SqlGuard,
  type SqlGuardOptions,
} from "../../../src/guard/postgres.js";
import { processSystem } from "../../../src/core/locker/time/system.js";
import { after } from "../../../src/core/protocol/time.js";
import { createLocker, type Lease } from "../../../src/index.js";
import { captureWarnings } from "../../support/capture-warnings.js";
import { eventually } from "../../support/kit.js";
import { startTcpProxy } from "../../support/servers/tcp-proxy.js";
import { expectEndedLeaseRefused } from "./ended-lease.js";
import { expectEveryKeyGuarded } from "./every-key.js";
import { testIsolationLevels } from "./isolation.cases.js";
import { checkInMysql, NEEDS_TABLE, settled } from "./sql.js";

export type Tx = { query(sql: string, values?: unknown[]): Promise<unknown> };
type Guard = SqlGuard<Tx> & { query(lease: LeaseLike, sql: string, values?: unknown[]): Promise<unknown> };
type Callback = (tx: Tx) => unknown;

/** By default a pool of one connection, so that the next call hangs if a transaction keeps it. */
export interface Pool {
  guard(options?: SqlGuardOptions): Guard;
  rows(sql: string): Promise<unknown>;
  /** The number of connections that are checked out. */
  inUse(): number;
  ignoreIdleErrors(): void;
  end(): Promise<void>;
}

export interface Driver {
  readonly kind: "postgres" | "mysql";
  /** Selects the session's id, and all of its settings. */
  readonly session: string;
  open(url: string, size?: number): Pool;
}

export function postgresDriver({ Pool }: typeof pg): Driver {
  return {
    kind: "postgres",
    // pg_settings omits custom settings, which are empty instead of null once they have been used.
    session: `SELECT pg_backend_pid(), concat(current_setting('quorum_lock.guarded', true)),
      json_object_agg(name, concat(setting, ' from ', source)) FROM pg_settings`,
    open(connectionString, max = 1) {
      const pool = new Pool({ connectionString, max });
      return {
        guard: (options) => postgresGuard(pool, options),
        rows: async (sql) => (await pool.query(sql)).rows,
        inUse: () => pool.totalCount - pool.idleCount,
        ignoreIdleErrors: () => void pool.on("error", () => undefined),
        end: () => pool.end(),
      };
    },
  };
}

export function mysqlDriver({ createPool }: typeof mysql, api: "callbacks" | "promises"): Driver {
  return {
    kind: "mysql",
    // pseudo_thread_id is the session's id. The others here change by themselves.
    session:
      "SHOW SESSION VARIABLES WHERE Variable_name NOT RLIKE 'timestamp|gtid|_count$|statement_id|rand_seed'",
    open(uri, connectionLimit = 1) {
      const pool = createPool({ uri, connectionLimit, multipleStatements: true });
      const inUse = new Set<unknown>();
      pool.on("acquire", (each) => inUse.add(each)).on("release", (each) => inUse.delete(each));
      return {
        guard(given) {
          // The tests' own user has access to every database.
          const options = { table: "test.quorum_lock_marks", ...given };
          return api === "callbacks" ? mysqlGuard(pool, options) : mysqlGuard(pool.promise(), options);
        },
        rows: async (sql) => (await pool.promise().query(sql))[0],
        inUse: () => inUse.size,
        ignoreIdleErrors: () => undefined,
        end: () => pool.promise().end(),
      };
    },
  };
}

/** `isThorough` adds the tests that wait for a timeout. */
export function testGuardedTransaction(
  driver: Driver,
  urlOf: () => string,
  { isThorough = false } = {},
): void {
  const guard = driver.kind === "mysql" ? checkInMysql : checkPostgresToken;
  const otherBackslashRule =
    driver.kind === "mysql"
      ? "SET sql_mode = 'NO_BACKSLASH_ESCAPES'"
      : "SET standard_conforming_strings = off";
  /** A list in which `hidden` is only a statement under that rule. */
  const disguised = (first: string, hidden: string): string =>
    driver.kind === "mysql"
      ? `${first}; DO 'a\\'; ${hidden} -- '`
      : `${first}; SELECT 'a\\''; ${hidden} -- '`;
  const defaultSchema = driver.kind === "mysql" ? "test" : "public";
  beforeAll(async () => {
    const pool = driver.open(urlOf());
    await pool.guard().createTable();
    await pool.rows(
      "CREATE TABLE IF NOT EXISTS ledger (account varchar(40), amount int, PRIMARY KEY (account, amount))",
    );
    await pool.end();
  });

  async function setUp({ poolSize = 1 } = {}) {
    const url = new URL(urlOf());
    const proxy = await startTcpProxy({ targetPort: Number(url.port) });
    url.port = String(proxy.port);
    const [pool, other] = [driver.open(url.href, poolSize), driver.open(urlOf())];
    onTestFinished(async () => {
      pool.ignoreIdleErrors();
      await Promise.all([pool.end(), other.end()]);
      await proxy.close();
    });

    const key = randomUUID();
    const run = async (callback: Callback, options?: SqlGuardOptions) =>
      pool.guard(options).transaction({ key, token: 33 }, callback);
    // It stands for another process, so it doesn't count as nested.
    const runNewer = AsyncResource.bind((callback: Callback, options?: SqlGuardOptions) =>
      other.guard(options).transaction({ key, token: 34 }, callback),
    );
    const pay = (amount: number | string): string => `INSERT INTO ledger VALUES ('${key}', ${amount})`;
    const paid = async (on = pool): Promise<number[]> => {
      const rows = await on.rows(`SELECT amount FROM ledger WHERE account = '${key}' ORDER BY amount`);
      return (rows as { amount: number }[]).map(({ amount }) => amount);
    };
    return { key, proxy, pool, other, run, runNewer, pay, paid };
  }

  test("commits, rolls back, rejects a stale holder, and leaves the session as it was", async () => {
    const { pool, run, runNewer, pay, paid } = await setUp();
    // A guard that restored the server's default would lose this.
    if (driver.kind === "mysql")
      await pool.rows("SET SESSION wait_timeout = 77, innodb_lock_wait_timeout = 77");
    const session = await pool.rows(driver.session);
    const declined = new Error("declined");

    expect(await run((tx) => tx.query(pay(1)).then(() => "receipt"))).toBe("receipt");
    await expect(run((tx) => tx.query(pay(2)).then(() => Promise.reject(declined)))).rejects.toBe(declined);
    await runNewer(() => undefined);
    await expect(run(() => expect.fail("the callback ran"))).rejects.toMatchObject({
      code: "STALE_TOKEN",
      highest: 34,
    });

    expect(await paid()).toEqual([1]);
    expect(await pool.rows(driver.session)).toEqual(session);
  });

  test("checks every key of a lease on five", async () => {
    const db = (await setUp()).pool.guard();
    await expectEveryKeyGuarded((lease) => db.transaction(lease, () => undefined));
  });

  test("refuses a lease that has ended, and reports it", async () => {
    const db = (await setUp()).pool.guard();
    await expectEndedLeaseRefused((lease) => db.query(lease, "SELECT 1"), { stopsForSignal: true });
  });

  test("takes as many round trips for 50 keys as for one", async () => {
    const { key, proxy, pool } = await setUp();
    async function requestsFor(length: number): Promise<number> {
      const [before, tokens] = [proxy.requests, new Map(Array.from({ length }, (_, i) => [key + i, 1]))];
      await pool.guard().transaction({ tokens }, () => undefined);
      return proxy.requests - before;
    }
    // A pool's first call also checks the table's name.
    await requestsFor(1);
    expect(await requestsFor(50)).toBe(await requestsFor(1));
  });

  const placeholder = driver.kind === "mysql" ? "?" : "$1";

  test("commits one query with the values that it was called with, and a read shuts out older holders", async () => {
    const { key, pool, other, pay, paid } = await setUp();
    const [db, values] = [pool.guard(), [0]];
    await Promise.all(
      [1, 2].map((amount) => db.query({ key, token: 33 }, pay(placeholder), values.fill(amount))),
    );
    expect(await paid(other)).toEqual([1, 2]);

    const result = await other.guard().query({ key, token: 34 }, "SELECT 'read' AS text");
    expect(driver.kind === "mysql" ? (result as unknown[])[0] : (result as pg.QueryResult).rows).toEqual([
      { text: "read" },
    ]);
    await expect(db.query({ key, token: 33 }, pay(3))).rejects.toMatchObject({ code: "STALE_TOKEN" });
    expect(await paid()).toEqual([1, 2]);
  });

  test("refuses a query on several keys, one that begins a transaction, and one that was told to stop", async () => {
    const { key, pool, pay, paid } = await setUp();
    const db = pool.guard();
    const stopped = { key, token: 33, signal: AbortSignal.abort() };
    await expect(db.query(leaseOnBoth(key) as never, pay(1))).rejects.toThrow(/in one transaction/);
    await expect(db.query({ key, token: 33 }, "BEGIN")).rejects.toMatchObject({ code: "NO_TRANSACTION" });
    await expect(db.query(stopped, pay(1))).rejects.toMatchObject({ code: "ROLLED_BACK" });
    await expect(db.query("SELECT 'hunter2'" as never, "")).rejects.toThrow(
      /lease must be .*; got "a string"$/,
    );
    expect(await paid()).toEqual([]);
  });

  test("takes the documented round trips for one query", async () => {
    const { key, proxy, pool, pay } = await setUp();
    // A pool's first call also checks the table's name.
    await pool.guard().query({ key, token: 33 }, "SELECT 1");
    const before = proxy.requests;
    await pool.guard().query({ key, token: 33 }, pay(1));
    expect(proxy.requests - before).toBe(driver.kind === "mysql" ? 6 : 3);
  });

  test("passes on the error of a query that fails, and commits one that is slow", async () => {
    const { key, pool, pay, paid } = await setUp();
    const [db, lease] = [pool.guard({ idleTimeoutMs: 1_000 }), { key, token: 33 }];
    await db.query(lease, pay(1));
    await expect(db.query(lease, pay(1))).rejects.toThrow(/duplicate/i);
    const sleep = driver.kind === "mysql" ? "SLEEP" : "pg_sleep";
    await db.query(lease, `INSERT INTO ledger SELECT '${key}', 2 FROM (SELECT ${sleep}(0.6)) AS slow`);
    expect(await paid()).toEqual([1, 2]);
  });

  test("doesn't report success for a query that hides a rollback", async () => {
    const { key, pool, pay, paid } = await setUp();
    await pool.rows(otherBackslashRule);
    await expect(
      pool.guard().query({ key, token: 33 }, disguised(pay(1), "ROLLBACK AND CHAIN")),
    ).rejects.toMatchObject({
      code: "OUTCOME_UNKNOWN",
    });
    expect(await paid()).toEqual([]);
  });

  test("creates its table once, even from many hosts, and then needs no privilege for that", async () => {
    const { key, pool, pay } = await setUp({ poolSize: 4 });
    // Our PgBouncer knows this user.
    const [table, user] = [`${defaultSchema}.${uniqueName("marks")}`, "app"];
    await Promise.all([1, 2, 3, 4].map(() => pool.guard({ table }).createTable()));

    // An earlier suite may have created it.
    await settled(
      pool.rows(`CREATE USER ${user} ${driver.kind === "mysql" ? "IDENTIFIED BY" : "PASSWORD"} 'Secret-1'`),
    );
    for (const each of [table, "ledger"])
      await pool.rows(`GRANT SELECT, INSERT, UPDATE ON ${each} TO ${user}`);
    const writer = driver.open(
      Object.assign(new URL(urlOf()), { username: user, password: "Secret-1" }).href,
    );
    onTestFinished(() => writer.end());
    await writer.guard({ table }).createTable();
    await writer.guard({ table }).query({ key, token: 1 }, pay(1));
  });

  test("creates no second table beside that of another schema, unless its name is qualified", async () => {
    const { pool } = await setUp();
    const [table, first, second] = [uniqueName("marks"), uniqueName("first"), uniqueName("second")];
    for (const schema of [first, second]) await pool.rows(`CREATE SCHEMA ${schema}`);
    await pool.guard({ table: `${first}.${table}` }).createTable();

    await expect(pool.guard({ table }).createTable()).rejects.toMatchObject(
      driver.kind === "mysql"
        ? NEEDS_TABLE
        : { code: "MARK_TABLE_MISSING", existingTable: `${first}.${table}` },
    );
    const own = pool.guard({ table: `${second}.${table}` });
    await own.createTable();
    await own.query({ key: "k", token: 1 }, "SELECT 1");
  });

  test.for([
    ["during the guard", "quorum_lock_marks", "to-client", "ROLLED_BACK", []],
    ["during a statement", "INTO ledger", "to-client", "ROLLED_BACK", []],
    ["before the commit arrives", "COMMIT", "to-server", "OUTCOME_UNKNOWN", []],
    ["before the commit's reply arrives", "COMMIT", "to-client", "OUTCOME_UNKNOWN", [1]],
  ] as const)("reports a connection that is cut %s", async ([, text, direction, code, amounts]) => {
    const { proxy, other, run, pay, paid } = await setUp();
    const cut = proxy.cutAt(text, direction);
    const outcome = settled(run((tx) => tx.query(pay(1))));
    await cut;
    await eventually(
      "the server has done its part",
      async () => (await paid(other)).length === amounts.length,
    );
    proxy.drop();
    proxy.heal();

    expect(await outcome).toMatchObject({ code });
    await run((tx) => tx.query(pay(2)));
    expect(await paid()).toEqual([...amounts, 2]);
  });

  test("knows that it was rolled back if the connection is cut after the last statement", async () => {
    const { proxy, run, pay, paid } = await setUp();
    await expect(run((tx) => tx.query(pay(1)).then(proxy.drop))).rejects.toMatchObject({
      code: "ROLLED_BACK",
    });
    expect(await paid()).toEqual([]);
  });

  test("succeeds if the connection is cut after the commit", async () => {
    const { proxy, pool, other, run, pay, paid } = await setUp();
    pool.ignoreIdleErrors();
    const isRestoring = proxy.cutAt("= @quorum_lock_", "to-server");
    const outcome = run((tx) => tx.query(pay(1)));
    await (driver.kind === "mysql" ? isRestoring : outcome);
    proxy.drop();
    await outcome;
    expect(await paid(other)).toEqual([1]);
  });

  test("commits after a rollback to a savepoint", async () => {
    const { run, pay, paid } = await setUp();
    await run(async (tx) => {
      for (const sql of [pay(1), "SAVEPOINT mine", pay(2)]) await tx.query(sql);
      await tx.query(pay(1)).catch(() => tx.query("ROLLBACK TO SAVEPOINT mine"));
      await tx.query(pay(3));
    });
    expect(await paid()).toEqual([1, 3]);
  });

  const implicitCommits =
    driver.kind === "mysql" ? ["CREATE TABLE more (id int)", "ANALYZE TABLE ledger"] : [];
  test.for(["COMMIT", "/* undo */ rollback", "START TRANSACTION", ...implicitCommits])(
    "refuses %s and commits nothing, even if the error is swallowed",
    async (statement) => {
      const { run, pay, paid } = await setUp();
      const outcome = run((tx) =>
        Promise.allSettled([pay(1), statement, pay(2)].map((sql) => tx.query(sql))),
      );
      await expect(outcome).rejects.toMatchObject({ code: "NO_TRANSACTION" });
      expect(await paid()).toEqual([]);
    },
  );

  test.for([
    "COMMIT",
    "COMMIT AND CHAIN",
    "COMMIT; SELECT nonsense",
    "COMMIT; BEGIN; SELECT nonsense",
    `-- done\n${driver.kind === "mysql" ? "COMMIT" : "END"}; BEGIN; SELECT nonsense`,
  ])("commits nothing more after a hidden %s, and doesn't claim a rollback", async (hidden) => {
    const { pool, run, pay, paid } = await setUp();
    await pool.rows(otherBackslashRule);
    const outcome = run(async (tx) => {
      await settled(tx.query(disguised(pay(1), hidden)));
      await tx.query(pay(2));
    });
    await expect(outcome).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
    expect(await paid()).toEqual([1]);
  });

  test.for([
    "COMMIT",
    "ROLLBACK; SELECT 1",
    driver.kind === "mysql" ? "ALTER TABLE ledger COMMENT 'a'" : "-- it's done\nEND; SELECT 1; BEGIN",
  ])("runs nothing of a list of statements that contains %j", async (ending) => {
    const { key, pool, run, pay, paid } = await setUp();
    const refused = { code: "NO_TRANSACTION" };
    await expect(run((tx) => tx.query(`${pay(1)};\n${ending};\n`))).rejects.toMatchObject(refused);
    await expect(pool.guard().query({ key, token: 33 }, `${pay(2)}; ${ending}`)).rejects.toMatchObject(
      refused,
    );
    await run((tx) => tx.query(`${pay(3)}; SELECT '; COMMIT'; ${pay(4)}`));
    expect(await paid()).toEqual([3, 4]);
  });

  test.for([
    "SELECT 'review; commit later'",
    "SELECT 1 /* ; COMMIT */; SELECT 2 -- ; COMMIT",
    driver.kind === "mysql"
      ? "SELECT /*!80000 1, */ 'a; CALL b'"
      : "DO $$ BEGIN BEGIN NULL; END; BEGIN NULL; END; END $$",
  ])("still reports a rollback after %j", async (harmless) => {
    const { key, pool } = await setUp();
    const stop = new AbortController();
    const lease = { key, token: 33, signal: stop.signal };
    const outcome = pool.guard().transaction(lease, (tx) => tx.query(harmless).then(() => stop.abort()));
    await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK" });
  });

  test("refuses a statement after the callback has returned", async () => {
    const { run, pay, paid } = await setUp();
    const leaked = (await run((tx) => tx)) as Tx;
    await expect(leaked.query(pay(1))).rejects.toMatchObject({ code: "NO_TRANSACTION" });
    expect(await paid()).toEqual([]);
  });

  test("rolls back if the callback doesn't wait for its statements", async () => {
    const { run, pay, paid } = await setUp();
    const outcome = run((tx) => void settled(tx.query(pay(-5)).then(() => tx.query(pay(5)))));
    await expect(outcome).rejects.toMatchObject({ code: "NO_TRANSACTION" });
    expect(await paid()).toEqual([]);
  });

  test("commits only after the promises that the callback returns", async () => {
    const { run, pay, paid } = await setUp();
    await run(async (tx) => {
      await tx.query(pay(-5));
      return [2, 3].map((amount) => setImmediate().then(() => tx.query(pay(amount))));
    });
    expect(await paid()).toEqual([-5, 2, 3]);
  });

  test("rolls back with the first failure of those promises, stops the others, and waits for them", async () => {
    const { run, pay, paid } = await setUp();
    const declined = new Error("declined");
    let refusal: unknown;
    const outcome = run(async (tx) => {
      await tx.query(pay(-5));
      const failing = setImmediate().then(() => Promise.reject(declined));
      const slow = settled(failing).then(async () => {
        await setImmediate();
        refusal = await settled(tx.query(pay(2)));
        throw refusal;
      });
      return [slow, Promise.resolve([failing])];
    });
    await expect(outcome).rejects.toBe(declined);
    expect([refusal, await paid()]).toMatchObject([{ code: "NO_TRANSACTION" }, []]);
  });

  test("rolls back if the callback returns queries that haven't started", async () => {
    const { run, pay, paid } = await setUp();
    // eslint-disable-next-line unicorn/no-thenable -- an ORM's builder runs when it is awaited
    const builder = { then: () => expect.fail("the builder ran") };
    await expect(run((tx) => tx.query(pay(-5)).then(() => [builder]))).rejects.toMatchObject({
      code: "INVALID_OPTION",
      option: "callback",
    });
    expect(await paid()).toEqual([]);
  });

  test("refuses a nested call in returned work, instead of waiting for it forever", async () => {
    const { key, other, run, pay, paid } = await setUp();
    const credit = () => other.guard().query({ key: `${key}:2`, token: 1 }, pay(5));
    const outcome = run((tx) => tx.query(pay(-5)).then(() => [settled(setImmediate().then(credit))]));
    await expect(outcome).rejects.toMatchObject({ code: "NO_TRANSACTION" });
    expect(await paid()).toEqual([]);
  });

  test("sends the values that a statement had when it was called", async () => {
    const { run, pay, paid } = await setUp();
    const [sql, values] = [pay(placeholder), [0]];
    await run((tx) => Promise.all([1, 2].map((amount) => tx.query(sql, values.fill(amount)))));
    expect(await paid()).toEqual([1, 2]);
  });

  test("refuses arguments with which it couldn't work", async () => {
    const { pool, run } = await setUp();
    const createGuard = driver.kind === "mysql" ? mysqlGuard : postgresGuard;
    for (const [option, call] of Object.entries({
      pool: async () => Reflect.apply(createGuard, undefined, [{ connect() {} }]),
      callback: () => run(undefined as never),
      sql: () => pool.guard().query({ key: "k", token: 1 }, undefined as never),
      idleTimeoutMs: () => run(() => 1, { idleTimeoutMs: 0 }),
      statement: () => run((tx) => Reflect.apply(tx.query, tx, ["SELECT 1", () => undefined])),
    })) {
      await expect(call()).rejects.toMatchObject({
        code: "INVALID_OPTION",
        option: expect.stringContaining(option),
      });
    }
  });

  test("refuses options that it would otherwise ignore", async () => {
    const db = (await setUp()).pool.guard();
    const callback = () => expect.fail("the callback ran");
    for (const [args, message] of [
      [[callback, { isolationLevel: "serializable" }], "options before its callback"],
      [[{ isolation: "serializable" }, callback], 'unknown option "isolation"'],
      [[{ isolationLevel: "snapshot" }, callback], '"repeatable read", "serializable"; got "snapshot"'],
      [["serializable", callback], "options must be an object"],
    ] as const) {
      await expect(
        Reflect.apply(db.transaction, db, [{ key: "k", token: 1 }, ...args]),
      ).rejects.toMatchObject({
        code: "INVALID_OPTION",
        message: expect.stringContaining(message),
      });
    }
  });

  testIsolationLevels(driver, urlOf);

  test.for(["query", "transaction"] as const)(
    "%s neither runs a query builder nor advises awaiting it",
    async (method) => {
      const db = (await setUp()).pool.guard();
      // eslint-disable-next-line unicorn/no-thenable -- an ORM's builder runs when it is awaited
      const builder = { then: () => expect.fail("the builder ran") };
      await expect(db[method]({ key: "k", token: 1 }, builder as never)).rejects.toMatchObject({
        code: "INVALID_OPTION",
        message: expect.stringMatching(/got "a query builder or a promise"$/),
      });
    },
  );

  test("refuses a cursor synchronously, since nobody would await the refusal", async () => {
    const { run, pay, paid } = await setUp();
    const outcome = run(async (tx) => {
      await tx.query(pay(1));
      expect(() => void tx.query({ submit() {} } as never)).toThrow("a cursor");
    });
    await expect(outcome).rejects.toMatchObject({ code: "INVALID_OPTION" });
    expect(await paid()).toEqual([]);
  });

  test("gives back the place of a session that has ended, while the callback waits for it", async () => {
    const { proxy, run, paid } = await setUp();
    const outcome = run(async () => {
      let isServed = false;
      void paid().then(() => (isServed = true));
      proxy.drop();
      await eventually("the pool has served the callback", async () => isServed);
    });
    await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK" });
  });

  test.for([
    "the same key",
    "another key",
    "a second pool",
    "an ORM",
    "its own tx",
    "its own tx and a lost context",
    "an invalid lease",
    "an invalid option",
    "one query",
    "a query on several keys",
    "createTable",
  ])(
    "refuses a nested call with %s, and commits neither half even if the error is swallowed",
    async (way) => {
      const { key, pool, other, run, pay, paid } = await setUp({ poolSize: 2 });
      const lease = { key: way === "the same key" ? key : `${key}:2`, token: 33 };
      const guardFromQueue = AsyncResource.bind((tx: Tx) =>
        guard({ query: (text) => tx.query(text) }, lease),
      );
      async function credit(outer: Tx): Promise<unknown> {
        if (way === "its own tx") return guard(outer, lease);
        if (way === "its own tx and a lost context") return guardFromQueue(outer);
        if (way === "an invalid lease") return guard(outer, { key, token: -1 });
        if (way === "an invalid option")
          return pool.guard({ waitMs: -1 }).transaction(lease, () => undefined);
        if (way === "one query") return pool.guard().query(lease, pay(5));
        if (way === "a query on several keys") return pool.guard().query(leaseOnBoth(key) as never, pay(5));
        if (way === "createTable") return pool.guard().createTable();
        if (way === "an ORM") return guard({ query: other.rows }, lease);
        return (way === "a second pool" ? other : pool).guard().transaction(lease, (tx) => tx.query(pay(5)));
      }
      await expect(run((tx) => tx.query(pay(-5)).then(() => settled(credit(tx))))).rejects.toMatchObject({
        code: "NO_TRANSACTION",
        message: expect.stringContaining("pass tx"),
      });
      expect(await paid()).toEqual([]);
    },
  );

  test.for(["has thrown", "has returned too early", "was told to stop"])(
    "refuses a helper that only starts after the callback %s",
    async (how) => {
      const { key, pool, pay, paid } = await setUp();
      const stop = new AbortController();
      const lease = { key, token: 33, signal: stop.signal };
      let context!: AsyncResource;
      await settled(
        pool.guard().transaction(lease, (tx) => {
          context = new AsyncResource("helper");
          if (how === "has thrown") throw new Error("declined");
          if (how === "was told to stop") stop.abort();
          else void settled(tx.query(pay(-5)));
        }),
      );
      const credit = () => pool.guard().transaction({ key: `${key}:2`, token: 1 }, (tx) => tx.query(pay(5)));
      await expect(context.runInAsyncScope(credit)).rejects.toMatchObject({ code: "NO_TRANSACTION" });
      expect(await paid()).toEqual([]);
    },
  );

  test.for([true, false])(
    "lets a helper that wasn't awaited wait for the commit (it succeeds: %s)",
    async (commits) => {
      const { key, proxy, pool, other, pay, paid } = await setUp();
      pool.ignoreIdleErrors();
      const stop = new AbortController();
      const lease = { key, token: 33, signal: stop.signal };
      let credit: unknown;
      const debit = pool.guard().transaction(lease, async (tx) => {
        await tx.query(pay(-5));
        // This holds up the first statement after the callback.
        credit = proxy.cutAtRequest(0, "to-server").then(async () => {
          const outcome = settled(
            other.guard().transaction({ key: `${key}:2`, token: 1 }, (own) => own.query(pay(5))),
          );
          if (!commits) stop.abort();
          // The helper has the pool's only connection first, unless it is waiting.
          await setImmediate();
          await paid(other);
          proxy.heal();
          return outcome;
        });
      });
      await settled(debit);
      expect(await credit).toEqual(commits ? undefined : expect.objectContaining({ code: "NO_TRANSACTION" }));
      expect(await paid(other)).toEqual(commits ? [-5, 5] : []);
    },
  );

  test("rolls back if the callback returns while a helper's guard is under way", async () => {
    const { key, other, run, pay, paid } = await setUp();
    let credit: unknown;
    const outcome = run(async (tx) => {
      await tx.query(pay(-5));
      credit = settled(guard({ query: other.rows }, { key: `${key}:2`, token: 1 }));
    });
    await expect(outcome).rejects.toMatchObject({ code: "NO_TRANSACTION" });
    expect(await credit).toMatchObject({
      code: "NO_TRANSACTION",
      message: expect.stringContaining("pass tx"),
    });
    expect(await paid()).toEqual([]);
  });

  test("rejects a helper that wasn't awaited, and only guards its tx after the commit", async () => {
    const { key, run } = await setUp();
    const credit = await run((tx) => AsyncResource.bind(() => guard(tx, { key: `${key}:2`, token: 1 })));
    await expect((credit as () => Promise<void>)()).rejects.toMatchObject({ code: "NO_TRANSACTION" });
  });

  test("allows a call that only inherits the context of a finished transaction", async () => {
    const { run, pay, paid } = await setUp();
    const context = (await run(() => new AsyncResource("timer"))) as AsyncResource;
    let later: unknown;
    await run(() => void (later = context.runInAsyncScope(() => run((tx) => tx.query(pay(1))))));
    await later;
    expect(await paid()).toEqual([1]);
  });

  test("doesn't start a nested call that has lost its context, even after the outer session has ended", async () => {
    const { proxy, run, pay, paid } = await setUp({ poolSize: 2 });
    const credit = AsyncResource.bind(() => run((tx) => tx.query(pay(5)), { waitMs: 100 }));
    const outcome = run((tx) => tx.query(pay(-5)).then(proxy.drop).then(credit));
    await expect(outcome).rejects.toMatchObject({ code: "GUARD_BLOCKED" });
    expect(await paid()).toEqual([]);
  });

  test("runs the parallel transactions of a lease in order, on one connection", async () => {
    const { proxy, run } = await setUp({ poolSize: 5 });
    const order: number[] = [];
    await Promise.all([1, 2, 3, 4, 5].map((each) => run(() => order.push(each))));
    expect([order, proxy.dials]).toEqual([[1, 2, 3, 4, 5], 1]);
  });

  test("rolls back work that stops for its timeout, and still tells a stale holder so", async () => {
    const { key, pool, pay, paid } = await setUp();
    const locker = createLocker({ backends: [memory()] });
    locker.on("warning", () => undefined);
    onTestFinished(async () => void (await locker.close()));

    const outcome = locker.withLock(key, { callbackTimeoutMs: 100 }, (lease) =>
      pool.guard().transaction(lease, (tx) => Promise.all([tx.query(pay(1)), once(lease.signal, "abort")])),
    );
    await expect(outcome).rejects.toMatchObject({ code: "TIMEOUT", cause: { code: "ROLLED_BACK" } });

    const ended = await locker.withLock(key, (lease) => lease);
    await expect(
      pool.guard().transaction(ended, () => expect.fail("the callback ran")),
    ).rejects.toMatchObject({
      code: "ROLLED_BACK",
    });
    await pool.guard().transaction({ key, token: ended.token }, (tx) => tx.query(pay(2)));
    await locker.withLock(key, (lease) => pool.guard().transaction(lease, () => undefined));
    await expect(pool.guard().transaction(ended, () => undefined)).rejects.toMatchObject({
      code: "STALE_TOKEN",
    });
    expect(await paid()).toEqual([2]);
  });

  test.for(["its signal", "a drain"])(
    "a leader that is stopped by %s commits its last query, and reports a transaction that was rolled back",
    async (how) => {
      const { key, pool, pay, paid } = await setUp();
      const [db, locker, stop] = [
        pool.guard(),
        createLocker({ backends: [memory()] }),
        new AbortController(),
      ];
      const warnings: unknown[] = [];
      locker.on("warning", (warning) => warnings.push(warning));
      onTestFinished(async () => void (await locker.close()));

      await settled(
        locker.runAsLeader(key, { signal: stop.signal }, async (lease) => {
          const asked = once(lease.signal, "abort");
          if (how === "its signal") stop.abort();
          else void locker.close({ drainMs: 60_000 });
          await asked;
          await db.query(lease, pay(1));
          await db.transaction(lease, (tx) => tx.query(pay(2)));
        }),
      );
      expect(await paid()).toEqual([1]);
      expect(warnings).toMatchObject([{ code: "CALLBACK_FAILED", error: { code: "ROLLED_BACK" } }]);
    },
  );

  /** Runs a leader that is asked to stop at once, and resolves to its warnings. `skip` moves its clock. */
  async function warningsOfStoppedLeader(
    key: string,
    work: (lease: Lease, skip: (ms: number) => void) => Promise<unknown>,
  ): Promise<readonly unknown[]> {
    let skippedMs = 0;
    const system = {
      ...processSystem,
      now: () => after(processSystem.now(), skippedMs),
      nowIncludingSuspend: () => after(processSystem.nowIncludingSuspend(), skippedMs),
    };
    const [locker, stop] = [
      createLocker({ backends: [memory()], ttlMs: 30_000, system }),
      new AbortController(),
    ];
    const warnings: unknown[] = [];
    locker.on("warning", (warning) => warnings.push(warning));
    onTestFinished(async () => void (await locker.close()));
    await locker.runAsLeader(key, { signal: stop.signal }, async (lease) => {
      stop.abort();
      await work(lease, (ms) => (skippedMs += ms));
    });
    return warnings;
  }

  test("a stopped leader's transaction that ends with an abort error is reported too", async () => {
    const { key, pool, pay, paid } = await setUp();
    const warnings = await warningsOfStoppedLeader(key, (lease) =>
      pool.guard().transaction(lease, async (tx) => {
        await tx.query(pay(1));
        lease.signal.throwIfAborted();
      }),
    );
    expect([await paid(), warnings]).toMatchObject([[], [{ code: "CALLBACK_FAILED" }]]);
  });

  test("the guard stops a leader that never reads its signal, after a few seconds", async () => {
    const { key, pool, pay, paid } = await setUp();
    const warnings = await warningsOfStoppedLeader(key, async (lease, skip) => {
      for (const n of [1, 2, 3]) {
        await pool.guard().query(lease, pay(n));
        skip(6_000);
      }
    });
    expect([await paid(), warnings]).toMatchObject([[1], [{ error: { code: "ROLLED_BACK" } }]]);
  });

  test("a leader that has resigned commits no query", async () => {
    const { key, pool, pay, paid } = await setUp();
    captureWarnings(/^CALLBACK_FAILED/);
    const locker = createLocker({ backends: [memory()] });
    onTestFinished(async () => void (await locker.close()));

    let outcome: unknown;
    await locker.runAsLeader(key, {}, async (lease) => {
      void lease.release();
      outcome = await settled(pool.guard().query(lease, pay(1)));
    });
    expect(outcome).toMatchObject({ code: "ROLLED_BACK" });
    expect(await paid()).toEqual([]);
  });

  test("the guide's statement prunes old marks in batches, and neither waits for a guard nor blocks one", async () => {
    const { pool, other } = await setUp();
    const table = `${defaultSchema}.${uniqueName("marks")}`;
    // MySQL also stores each key's revision.
    const rowsPerKey = driver.kind === "mysql" ? 2 : 1;
    const prune = pruningStatement(driver)
      .replaceAll(/(public\.)?quorum_lock_marks/g, table)
      .replace("LIMIT 10000", `LIMIT ${2 * rowsPerKey}`);
    const write = (key: string, ageDays: number, callback: Callback = () => undefined) =>
      pool
        .guard({ table })
        .transaction({ key, token: (Date.now() - ageDays * 86_400_000) * 1_000 }, callback);
    await other.guard({ table }).createTable();
    for (const key of ["busy", "old 1", "old 2", "old 3"]) await write(key, 8);
    await write("young", 6);

    await write("busy", 0, () => other.rows(prune));
    expect(await other.rows(`SELECT token FROM ${table}`)).toHaveLength(3 * rowsPerKey);
    // The open transaction stands for a slow scan.
    await other.rows(`BEGIN; ${prune}`);
    for (const key of ["busy", "new"]) await write(key, 0);
    await other.rows("COMMIT");

    await expect(write("young", 9)).rejects.toMatchObject({ code: "STALE_TOKEN" });
    for (const key of ["old 1", "old 2", "old 3"]) await write(key, 9);
  });

  if (driver.kind === "postgres") {
    test("takes five round trips for a read and a write", async () => {
      const { proxy, run, pay } = await setUp();
      await run(() => undefined);
      const before = proxy.requests;
      await run((tx) => tx.query("SELECT 1").then(() => tx.query(pay(1))));
      expect(proxy.requests - before).toBe(5);
    });

    test("the next holder writes although a dead holder's statement would run for an hour", async () => {
      const { key, proxy, other, run, runNewer, pay, paid } = await setUp();
      const dead = settled(run((tx) => tx.query(`SELECT pg_sleep(3600), '${key}'`)));
      const running = `SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE '%${key}%'`;
      await eventually("it has started", async () => ((await other.rows(running)) as unknown[]).length > 0);
      proxy.drop();
      await dead;

      await runNewer((tx) => tx.query(pay(2)));
      expect(await paid()).toEqual([2]);
    });

    test("doesn't report success if the callback swallows an error", async () => {
      const { run, pay, paid } = await setUp();
      const outcome = run((tx) => Promise.allSettled([1, 1, 2].map((amount) => tx.query(pay(amount)))));
      await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK", cause: { code: "23505" } });
      expect(await paid()).toEqual([]);
    });

    const FAILS_AT_COMMIT =
      "CREATE TABLE late (id int UNIQUE INITIALLY DEFERRED); INSERT INTO late VALUES (1), (1)";

    test("passes on the error with which the server refuses the commit", async () => {
      const { run } = await setUp();
      await expect(run((tx) => tx.query(FAILS_AT_COMMIT))).rejects.toMatchObject({ code: "23505" });
    });

    // A shutdown, a crash, a cancel, a lost connection behind a pooler, a full or broken disk, and errors
    // that say "unknown".
    const MAY_FOLLOW_A_COMMIT =
      "57P01 57P02 57P03 57014 08000 08006 08007 08P01 40003 53100 58030 XX000".split(" ");
    test.for([
      "PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60)",
      ...MAY_FOLLOW_A_COMMIT.map((code) => `RAISE SQLSTATE '${code}'`),
    ])("doesn't claim a rollback if the commit is interrupted by %s", async (interruption) => {
      const { run } = await setUp();
      const interruptsCommit = `
        CREATE TABLE doomed ();
        CREATE FUNCTION interrupt() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${interruption}; END $$;
        CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON doomed INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION interrupt();
        INSERT INTO doomed DEFAULT VALUES`;
      await expect(run((tx) => tx.query(interruptsCommit))).rejects.toMatchObject({
        code: "OUTCOME_UNKNOWN",
      });
    });

    test.for(["RESET ALL", "reset /* every setting */ all;"])("refuses %s by name", async (reset) => {
      const { run, pay, paid } = await setUp();
      await expect(run((tx) => tx.query(`${pay(1)}; ${reset}`))).rejects.toMatchObject({
        code: "NO_TRANSACTION",
        message: expect.stringContaining("refused RESET ALL"),
      });
      await run((tx) => tx.query(`${pay(2)}; RESET lock_timeout`));
      expect(await paid()).toEqual([2]);
    });

    test("runs a file whose functions contain END", async () => {
      const { run, pay, paid } = await setUp();
      const atomic = "CREATE FUNCTION pg_temp.one() RETURNS int BEGIN ATOMIC SELECT 1; END";
      await run((tx) => tx.query(`${atomic}; DO $$ BEGIN ${pay(1)}; END $$; DROP FUNCTION pg_temp.one`));
      expect(await paid()).toEqual([1]);
    });
  } else {
    test("doesn't claim a rollback after a procedure that has a transaction of its own", async () => {
      const { other, run, pay, paid } = await setUp();
      await other.rows(
        "DROP PROCEDURE IF EXISTS times_out; CREATE PROCEDURE times_out() " +
          "BEGIN START TRANSACTION; ROLLBACK; SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205; END",
      );
      const outcome = run((tx) => tx.query(pay(1)).then(() => tx.query("CALL times_out()")));
      await expect(outcome).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
      expect(await paid()).toEqual([1]);
    });

    test("a later refusal doesn't hide a procedure's commit", async () => {
      const { other, run, pay, paid } = await setUp();
      await other.rows("DROP PROCEDURE IF EXISTS chains; CREATE PROCEDURE chains() COMMIT AND CHAIN");
      const outcome = run(async (tx) => {
        for (const sql of [pay(1), "CALL chains()", "COMMIT"]) await tx.query(sql);
      });
      await expect(outcome).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
      expect(await paid()).toEqual([1]);
    });

    test("nor does a refusal that is followed by the loss of the connection", async () => {
      const { other, pool, run, pay, paid } = await setUp();
      pool.ignoreIdleErrors();
      await other.rows("DROP PROCEDURE IF EXISTS chains; CREATE PROCEDURE chains() COMMIT AND CHAIN");
      const outcome = run(async (tx) => {
        const [[{ id }]] = (await tx.query("SELECT CONNECTION_ID() AS id")) as [[{ id: number }]];
        for (const sql of [pay(1), "CALL chains()", "COMMIT"]) await settled(tx.query(sql));
        await other.rows(`KILL ${id}`);
      });
      await expect(outcome).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
      expect(await paid()).toEqual([1]);
    });

    test("a value with toSqlString can't hide a commit", async () => {
      const { key, pool, run, pay, paid } = await setUp();
      const raw = (sql: string) => ({ toSqlString: () => sql });
      const refused = { code: "NO_TRANSACTION" };

      const lone = run((tx) => tx.query(pay(1)).then(() => tx.query("?", [raw("COMMIT")])));
      await expect(lone).rejects.toMatchObject(refused);
      const undone = pool.guard().query({ key, token: 33 }, `${pay(2)} ?`, [raw("; ROLLBACK AND CHAIN")]);
      await expect(undone).rejects.toMatchObject(refused);
      await pool.rows(otherBackslashRule);
      const failing = [[raw(disguised("", "COMMIT; BEGIN; SELECT nonsense"))]];
      await expect(pool.guard().query({ key, token: 33 }, `${pay(3)} ?`, failing)).rejects.toMatchObject({
        code: "OUTCOME_UNKNOWN",
      });
      expect(await paid()).toEqual([3]);
    });

    test("sends nothing after a deadlock, even if the callback swallows it", async () => {
      const { other, run, pay, paid } = await setUp();
      // InnoDB rolls back the smaller transaction.
      await other.rows(["BEGIN", ...Array.from({ length: 20 }, (_, i) => pay(100 + i))].join(";"));
      const outcome = run(async (tx) => {
        await tx.query(pay(1));
        // The rival ends at once, or its gap lock would hold up a statement that we had sent after the
        // deadlock.
        await Promise.allSettled([other.rows(`${pay(1)}; ROLLBACK`), tx.query(pay(100)), tx.query(pay(2))]);
      });
      await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK", cause: { errno: 1213 } });
      expect(await paid()).toEqual([]);
    });
  }

  if (!isThorough) return;

  test("the next holder outlasts a frozen one, which learns that it was rolled back", async () => {
    const { pool, run, runNewer, pay, paid } = await setUp();
    if (driver.kind === "mysql") await pool.rows("/*M! SET idle_transaction_timeout = 600 */");
    const freeze: Callback = (tx) => tx.query(pay(1)).then(() => runNewer((next) => next.query(pay(2))));
    await expect(run(freeze, { idleTimeoutMs: 1_000 })).rejects.toMatchObject({ code: "ROLLED_BACK" });
    expect(await paid()).toEqual([2]);
  });

  test("the next holder outlasts one that freezes during a large read", async () => {
    const holder = `
      import { mysqlGuard } from "quorum-lock/guard/mysql";
      import { postgresGuard } from "quorum-lock/guard/postgres";
      import mysql from "mysql2";
      import pg from "pg";
      const [, url, key] = process.argv;
      const [createGuard, pool] = url.startsWith("postgres")
        ? [postgresGuard, new pg.Pool({ connectionString: url })]
        : [mysqlGuard, mysql.createPool(url)];
      const options = { table: "${defaultSchema}.quorum_lock_marks", idleTimeoutMs: 1000 };
      await createGuard(pool, options).transaction({ key, token: 33 }, (tx) => {
        setImmediate(() => process.stdout.write("frozen", () => process.kill(process.pid, "SIGSTOP")));
        return tx.query("SELECT REPEAT('x', 15000000)");
      });`;
    const { key, runNewer } = await setUp();
    const child = spawn(process.execPath, ["--input-type=module", "--eval", holder, urlOf(), key]);
    onTestFinished(() => void child.kill("SIGKILL"));
    await once(child.stdout, "data");
    expect(await runNewer(() => "passed")).toBe("passed");
  });

  test("gives up on a statement that gets no reply, once the callback has thrown", async () => {
    const { proxy, run, pay, paid } = await setUp();
    const impatience = new Error("too slow");
    const timeout = proxy.cutAt("INTO ledger", "to-client").then(() => Promise.reject(impatience));
    const outcome = run((tx) => Promise.race([tx.query(pay(1)), timeout]), {
      waitMs: 100,
      idleTimeoutMs: 1_000,
    });
    await expect(outcome).rejects.toBe(impatience);
    proxy.heal();
    expect(await paid()).toEqual([]);
  });

  test("waits no longer than waitMs for another holder", async () => {
    const { run, runNewer } = await setUp();
    expect(await run(() => settled(runNewer(() => 1, { waitMs: 100 })))).toMatchObject({
      code: "GUARD_BLOCKED",
    });
  });

  test("gives up on a commit that gets no reply", async () => {
    const { proxy, run, pay, paid } = await setUp();
    void proxy.cutAt("COMMIT", "to-client");
    const outcome = run((tx) => tx.query(pay(1)), { waitMs: 100, idleTimeoutMs: 1_000 });
    await expect(outcome).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
    proxy.heal();
    expect(await paid()).toEqual([1]);
  });
}

function uniqueName(prefix: string): string {
  return `${prefix}_${randomUUID().slice(0, 8)}`;
}

function leaseOnBoth(key: string): MultiLeaseLike {
  return { tokens: new Map([key, `${key}:2`].map((each) => [each, 33])) };
}

function pruningStatement({ kind }: Driver): string {
  return readFileSync(new URL(`../../../examples/fencing/prune-${kind}.sql`, import.meta.url), "utf8");
}

/** The rows in a result of either driver. */
