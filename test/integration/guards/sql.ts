import { describe, expect, test } from "vitest";
import { MarkTableMissingError, StaleTokenError } from "../../../src/core/errors/errors.js";
import { MAX_KEY_BYTES } from "../../../src/core/options/keys.js";
import { checkMysqlToken } from "../../../src/guard/mysql.js";
import type {
  CheckedLease,
  LeaseLike,
  MultiLeaseLike,
  TokenCheckOptions,
} from "../../../src/guard/postgres.js";
import { LIMITS } from "../../../src/core/options/limits.js";
import { figure } from "../../support/kit.js";
import { loseLease } from "../../../src/testing/index.js";
import { expectEndedLeaseRefused, watchedLocker } from "./ended-lease.js";
import { expectEveryKeyGuarded } from "./every-key.js";
import { HOLDER_COUNT, ODD_KEYS, planOf, runHolders, type Resource, type Write } from "./holders.js";

export const DATA_TABLES = [
  "CREATE TABLE data (id int PRIMARY KEY, n bigint NOT NULL, token bigint NOT NULL)",
  "CREATE TABLE history (id int, n bigint, token bigint NOT NULL, PRIMARY KEY (id, n))",
];

/** `checkMysqlToken`, by default with the table of marks in the database that our servers' URLs name. */
export function checkInMysql(
  connection: Parameters<typeof checkMysqlToken>[0],
  lease: LeaseLike | MultiLeaseLike,
  options?: TokenCheckOptions,
): Promise<void> {
  return checkMysqlToken(connection, lease, {
    ...options,
    table: options?.table ?? "test.quorum_lock_marks",
  });
}

/** The error that asks for the `table` option. */
export const NEEDS_TABLE: object = {
  code: "INVALID_OPTION",
  option: "table",
  message: expect.stringContaining("{ table: "),
};

interface Connection {
  query(sql: string): Promise<unknown>;
}

/** The guard of one database, and how that database differs from the others. */
export interface SqlGuard<Client extends Connection> {
  readonly name: string;
  readonly levels: readonly string[];
  readonly holderWrites: number;
  guard(
    client: Client,
    lease: CheckedLease | MultiLeaseLike,
    options?: { table?: string; waitMs?: number },
  ): Promise<void>;
  connect(): Promise<Client>;
  /** Connections with other character sets and other rules for quotes. */
  oddConnections(): Promise<Client[]>;
  destroy(client: Client): void;
  begin(client: Client, level: string): Promise<unknown>;
  /** The rows that the client sees, by default one outside of all transactions. */
  rows(sql: string, client?: Client): Promise<{ token: string }[]>;
  keyIs(key: string): string;
  isRetryable(error: unknown): boolean;
  /** Resolves when the client waits for a lock. */
  waiting(client: Client): Promise<void>;
  /** The code with which a transaction fails whose snapshot is older than the newest mark. */
  oldSnapshot(level: string, firstStatement: "guard" | "read"): string | undefined;
  /** The code of each statement after a refusal, where a refusal aborts the transaction. */
  readonly aborted?: string;
  /** Transactions that write the first mark of a key may end in a deadlock. */
  readonly firstMarksCollide?: boolean;
  readonly defaultSchema: string;
  readonly otherSchema: { readonly table: string; readonly quoted: string; readonly create: string };
}

/** The tests that hold for the guard of every SQL database. Returns the tools for further ones. */
export function testSqlGuard<Client extends Connection>(db: SqlGuard<Client>) {
  const tokens = async (from: string): Promise<number[]> =>
    (await db.rows(`SELECT CAST(token AS CHAR(20)) AS token FROM ${from}`)).map(({ token }) => Number(token));
  const markOf = async (key: string): Promise<number | undefined> =>
    (await tokens(`quorum_lock_marks WHERE ${db.keyIs(key)}`))[0];
  /** The protected row of a test. */
  const row = async (id: number): Promise<number | undefined> => (await tokens(`data WHERE id = ${id}`))[0];

  async function prepare(id: number): Promise<void> {
    await db.rows(`DELETE FROM data WHERE id = ${id}`);
    await db.rows(`INSERT INTO data VALUES (${id}, 0, 0)`);
    await db.rows(`DELETE FROM history WHERE id = ${id}`);
  }

  async function set(client: Client, id: number, token: number): Promise<void> {
    await client.query(`UPDATE data SET n = n + 1, token = ${token} WHERE id = ${id}`);
    await client.query(`INSERT INTO history SELECT id, n, token FROM data WHERE id = ${id}`);
  }

  async function inTransaction(lease: CheckedLease | MultiLeaseLike, client?: Client): Promise<void> {
    const tx = client ?? (await db.connect());
    await tx.query("START TRANSACTION");
    try {
      await db.guard(tx, lease);
      await tx.query("COMMIT");
    } catch (error) {
      await tx.query("ROLLBACK");
      throw error;
    }
  }

  /** The protected row. Transactions are repeated when the database asks for it. */
  async function resource(
    id: number,
    level: string,
    guard: (client: Client, lease: CheckedLease) => Promise<void> = db.guard,
  ): Promise<Resource & { retries: number }> {
    await prepare(id);
    const writers: Write[] = [];
    for (let i = 0; i < HOLDER_COUNT; i++) {
      const client = await db.connect();
      writers.push(async (lease, pauseAt) => {
        for (;;) {
          try {
            await pauseAt("before-guard");
            await db.begin(client, level);
            await guard(client, lease);
            await pauseAt("before-write");
            await set(client, id, lease.token);
            await pauseAt("before-commit");
            await client.query("COMMIT");
            return;
          } catch (error) {
            await client.query("ROLLBACK");
            if (!db.isRetryable(error)) throw error;
            made.retries++;
          }
        }
      });
    }
    const made = { writers, retries: 0, history: () => tokens(`history WHERE id = ${id} ORDER BY n`) };
    return made;
  }

  /** With a snapshot the first try may fail before tokens are compared. */
  function expectRefusal(error: unknown, code: string | undefined): void {
    if (code === undefined) expect(error).toBeInstanceOf(StaleTokenError);
    expect(error).toMatchObject(code === undefined ? { token: 33, highest: 34 } : { code });
  }

  describe.each(db.levels.map((level, i) => ({ level, id: i + 1 })))("under $level", ({ level, id }) => {
    /** Two connections, the protected row and a key. */
    async function two(name: string): Promise<[Client, Client, string]> {
      await prepare(id);
      const key = `${name} ${level}`;
      if (db.firstMarksCollide) await inTransaction({ key, token: 1 });
      return [await db.connect(), await db.connect(), key];
    }

    const tags = level === "REPEATABLE READ" ? [] : ["nightly"];
    test(
      "no stale holder writes and no current holder is refused, with eight holders and fifty pauses",
      { tags, timeout: 900_000 },
      async () => {
        const made = await resource(id, level);
        const plan = planOf(`holders ${level}`, db.holderWrites);
        const verdict = await runHolders(made, plan);
        figure(
          `${db.name} ${level}`,
          `${JSON.stringify(verdict)}, ${made.retries} repeated, seed ${plan.seed}`,
        );
        expect(verdict.violations, `seed ${plan.seed}`).toEqual([]);
        expect(verdict.refused).toBeGreaterThan(50);
      },
    );

    test("a stale transaction that waits for a newer one is refused when the newer one commits", async () => {
      const [stale, newer, key] = await two("waits");
      await db.begin(newer, level);
      await db.guard(newer, { key, token: 34 });
      await db.begin(stale, level);
      const outcome = settled(db.guard(stale, { key, token: 33 }));
      await db.waiting(stale);
      await set(newer, id, 34);
      await newer.query("COMMIT");
      expectRefusal(await outcome, db.oldSnapshot(level, "guard"));
      if (db.aborted !== undefined)
        await expect(set(stale, id, 33)).rejects.toMatchObject({ code: db.aborted });
      await stale.query("COMMIT");
      expect(await row(id)).toBe(34);
      expect(await markOf(key)).toBe(34);
    });

    test("an older transaction passes if the newer one rolls back", async () => {
      const [older, newer, key] = await two("rolls back");
      await db.begin(newer, level);
      await db.guard(newer, { key, token: 34 });
      await set(newer, id, 34);
      await db.begin(older, level);
      const outcome = settled(db.guard(older, { key, token: 33 }));
      await db.waiting(older);
      await newer.query("ROLLBACK");
      expect(await outcome).toBe(undefined);
      await set(older, id, 33);
      await older.query("COMMIT");
      expect(await row(id)).toBe(33);
      expect(await markOf(key)).toBe(33);
    });

    test("a newer holder waits for the transaction of the older one, and then sees its write", async () => {
      const [older, newer, key] = await two("after");
      // The second write of this holder: an equal token must also conflict with the newer snapshot.
      await inTransaction({ key, token: 33 });
      await db.begin(older, level);
      await db.guard(older, { key, token: 33 });
      await db.begin(newer, level);
      const read = (): Promise<unknown> =>
        db.rows(`SELECT CAST(token AS CHAR(2)) AS token FROM data WHERE id = ${id}`, newer);
      const outcome = settled(db.guard(newer, { key, token: 34 }).then(read));
      await db.waiting(newer);
      await set(older, id, 33);
      await older.query("COMMIT");
      // An old snapshot may miss the write of the previous holder. The guard then fails, or on MariaDB the
      // read.
      const failure = db.oldSnapshot(level, "guard");
      expect(Reflect.get(Object(await outcome), "code")).toBe(failure);
      if (failure !== undefined) {
        await newer.query("ROLLBACK");
        await db.begin(newer, level);
        await db.guard(newer, { key, token: 34 });
      }
      expect(await read()).toEqual([{ token: "33" }]);
      await set(newer, id, 34);
      await newer.query("COMMIT");
      expect(await row(id)).toBe(34);
    });

    test("a stale transaction with a snapshot from before the hand-over is refused", async () => {
      const [stale, newer, key] = await two("snapshot");
      await inTransaction({ key, token: 33 });
      await db.begin(stale, level);
      await stale.query("SELECT * FROM data WHERE id = 999");
      await stale.query(`SELECT * FROM quorum_lock_marks WHERE ${db.keyIs("no such key")}`);
      await db.begin(newer, level);
      await db.guard(newer, { key, token: 34 });
      await set(newer, id, 34);
      await newer.query("COMMIT");
      expectRefusal(await settled(db.guard(stale, { key, token: 33 })), db.oldSnapshot(level, "read"));
      await stale.query("ROLLBACK");
      await db.begin(stale, level);
      expectRefusal(await settled(db.guard(stale, { key, token: 33 })), undefined);
      await stale.query("ROLLBACK");
      expect(await row(id)).toBe(34);
    });

    test("two first writes of a key at the same moment end in the order of their tokens", async () => {
      const clients = await Promise.all([db.connect(), db.connect(), db.connect(), db.connect()]);
      for (let round = 0; round < 20; round++) {
        const key = `first ${level} ${round}`;
        await prepare(id);
        const order = new Set<number>();
        await Promise.all(
          clients.map(async (client, i) => {
            const token = i + 1;
            try {
              await db.begin(client, level);
              await db.guard(client, { key, token });
              order.add(token);
              await set(client, id, token);
              await client.query("COMMIT");
            } catch (error) {
              await client.query("ROLLBACK");
              if (db.firstMarksCollide) order.delete(token);
              if (!(error instanceof StaleTokenError) && !db.isRetryable(error)) throw error;
            }
          }),
        );
        expect(order.size).toBeGreaterThan(0);
        expect([...order]).toEqual([...order].sort((a, b) => a - b));
        expect(await markOf(key)).toBe([...order].at(-1));
        expect(await row(id)).toBe([...order].at(-1));
      }
    });
  });

  test.runIf(db.aborted !== undefined).for([
    ["STALE_TOKEN", { token: 33 }],
    ["GUARD_BLOCKED", { isBlocked: true }],
    ["MARK_TABLE_MISSING", { table: "nowhere" }],
    ["MARK_TABLE_MISSING", { table: "nowhere.quorum_lock_marks" }],
  ] as const)(
    "after %s (%j), the transaction commits nothing, even if the error is ignored",
    async ([code, given]) => {
      const { token, table, isBlocked } = {
        token: 34,
        table: "quorum_lock_marks",
        isBlocked: false,
        ...given,
      };
      const [client, rival] = [await db.connect(), await db.connect()];
      await prepare(9);
      await rival.query("START TRANSACTION");
      await db.guard(rival, { key: "ignored", token: 34 });
      if (!isBlocked) await rival.query("COMMIT");

      await client.query("START TRANSACTION");
      await set(client, 9, 1);
      await expect(db.guard(client, { key: "ignored", token }, { table, waitMs: 50 })).rejects.toMatchObject({
        code,
      });
      await expect(set(client, 9, 2)).rejects.toMatchObject({ code: db.aborted });
      await client.query("COMMIT");
      expect(await row(9)).toBe(0);
    },
  );

  test.for<[string, Connection["query"] | undefined]>([
    ["returns nothing", async () => undefined],
    ["returns no rows", async () => []],
    ["only builds its statement", async (sql) => ({ sql, parameters: [] })],
    ["has no query function", undefined],
  ])("a wrapper that %s is rejected, since the server has confirmed nothing", async ([, query]) => {
    await expect(db.guard({ query } as Client, { key: "k", token: 1 })).rejects.toMatchObject({
      code: "INVALID_OPTION",
    });
  });

  test.for<[string, (error: unknown) => unknown]>([
    ["returns its error", (error) => error],
    ["returns its error in an object", (error) => ({ error })],
    ["swallows its error", () => undefined],
  ])("a wrapper that %s hides neither a stale token nor a missing transaction", async ([key, onError]) => {
    const client = await db.connect();
    const wrapper = { query: (sql: string) => client.query(sql).catch(onError) } as Client;
    await inTransaction({ key, token: 34 }, wrapper);

    await expect(inTransaction({ key, token: 33 }, wrapper)).rejects.toThrow(/is stale|doesn't confirm/);
    await expect(db.guard(wrapper, { key, token: 34 })).rejects.toThrow(
      /outside a transaction|doesn't confirm/,
    );
  });

  test("a stale token doesn't pass through a wrapper that turns errors into empty results", async () => {
    const client = await db.connect();
    const wrapper = { query: (sql: string) => client.query(sql).catch(() => []) } as Client;
    await inTransaction({ key: "empty", token: 34 }, wrapper);
    await expect(inTransaction({ key: "empty", token: 33 }, wrapper)).rejects.toThrow(
      /is stale|doesn't confirm/,
    );
  });

  test("a lease on several keys advances all of their marks, or none", async () => {
    const both = (to: number, from: number) => ({ tokens: new Map(Object.entries({ to, from })) });
    await inTransaction(both(34, 7));
    await expect(inTransaction(both(33, 8))).rejects.toMatchObject({ code: "STALE_TOKEN", key: "to" });
    expect([await markOf("to"), await markOf("from")]).toEqual([34, 7]);
  });

  test("the check covers every key of a lease on five", async () => {
    const client = await db.connect();
    await expectEveryKeyGuarded((lease) => inTransaction(lease, client));
  });

  test("the check refuses a lease that has ended", async () => {
    const client = await db.connect();
    await expectEndedLeaseRefused((lease) => inTransaction(lease as CheckedLease, client));
  });

  test("it does so if the lease ends while the check waits for the mark", async () => {
    const [client, rival] = [await db.connect(), await db.connect()];
    const lease = await watchedLocker().locker.acquire("ends while waiting");
    for (const each of [client, rival]) await each.query("START TRANSACTION");
    await db.guard(rival, { key: lease.key, token: 1 });
    const outcome = settled(db.guard(client, lease));
    await db.waiting(client);
    await loseLease(lease);
    await rival.query("COMMIT");

    expect(await outcome).toMatchObject({ code: "ROLLED_BACK" });
    if (db.aborted !== undefined)
      await expect(client.query("SELECT 1")).rejects.toMatchObject({ code: db.aborted });
  });

  test("the check sends as many statements for 1,000 keys as for one", async () => {
    const client = await db.connect();
    async function statementsFor(length: number): Promise<number> {
      let count = 0;
      const counting = { query: (sql: string) => (count++, client.query(sql)) } as Client;
      await inTransaction({ tokens: new Map(Array.from({ length }, (_, i) => [`many ${i}`, 1])) }, counting);
      return count;
    }
    expect(await statementsFor(1_000)).toBe(await statementsFor(1));
  });

  test("the check locks its marks in the order of their keys, and no others", async () => {
    const [client, rival] = [await db.connect(), await db.connect()];
    const leaseOn = (...keys: string[]) => ({ tokens: new Map(keys.map((key) => [`order ${key}`, 1])) });
    await inTransaction(leaseOn("a", "b", "c", "d"));
    for (const each of [client, rival]) await db.begin(each, "READ COMMITTED");
    await db.guard(rival, leaseOn("b"));
    const outcome = db.guard(client, leaseOn("c", "b", "a"));
    await db.waiting(client);

    // This would have to wait if the client had started with "c".
    await inTransaction(leaseOn("c"));
    await rival.query("COMMIT");
    await outcome;
    await inTransaction(leaseOn("d", "e"), rival);
  });

  test("a client that dies in its transaction leaves neither mark nor write", async () => {
    const client = await db.connect();
    await prepare(10);
    if (db.firstMarksCollide) await inTransaction({ key: "dies", token: 1 });
    await client.query("START TRANSACTION");
    await db.guard(client, { key: "dies", token: 34 });
    await set(client, 10, 34);
    db.destroy(client);
    await inTransaction({ key: "dies", token: 33 });
    expect(await markOf("dies")).toBe(33);
    expect(await row(10)).toBe(0);
  });

  test("all keys are stored exactly, whatever the character set of the connection is", async () => {
    for (const [round, client] of [await db.connect(), ...(await db.oddConnections())].entries()) {
      const token = (i: number): number => 1000 * (round + 1) - i;
      const keys = [...ODD_KEYS, "ключ\\' 🔒"];
      for (const [i, key] of keys.entries()) await inTransaction({ key, token: token(i) }, client);
      for (const [i, key] of keys.entries()) {
        expect(await markOf(key)).toBe(token(i));
        const stale = inTransaction({ key, token: token(i + 1) }, client);
        await expect(stale).rejects.toMatchObject({ key, highest: token(i) });
      }
    }
    for (const key of ["", "\ud800", "x".repeat(513)])
      await expect(inTransaction({ key, token: 1 })).rejects.toMatchObject({ code: "INVALID_KEY" });
    expect(MAX_KEY_BYTES).toBe(LIMITS.maxKeyBytes);
  });

  test("tokens up to 2^53 - 2 are exact, and other values are refused", async () => {
    const client = await db.connect();
    await inTransaction({ key: "large", token: 0 }, client);
    for (const token of [1e15, 1e15 + 1, 2 ** 53 - 3, 2 ** 53 - 2]) {
      await inTransaction({ key: "large", token }, client);
      expect(await markOf("large")).toBe(token);
      await expect(inTransaction({ key: "large", token: token - 1 }, client)).rejects.toMatchObject({
        code: "STALE_TOKEN",
        token: token - 1,
        highest: token,
      });
    }
    for (const token of [-1, 2 ** 53, 1.5, "1; DROP TABLE data", undefined, Number.NaN]) {
      await expect(inTransaction({ key: "large", token: token as number }, client)).rejects.toMatchObject({
        code: "INVALID_OPTION",
        option: "lease.token",
      });
    }
  });

  test("the error for a missing table contains the statement that creates it, or names the table that exists", async () => {
    const client = await db.connect();
    const { table, create } = db.otherSchema;
    await client.query("START TRANSACTION");
    const error = await settled(db.guard(client, { key: "k", token: 1 }, { table }));
    expect(error).toBeInstanceOf(MarkTableMissingError);
    const { statement = "", message } = error as MarkTableMissingError;
    expect(message).toContain(statement);
    await client.query("ROLLBACK");
    for (const sql of [create, statement, statement, "START TRANSACTION"]) await client.query(sql);
    await db.guard(client, { key: "k", token: 1 }, { table });
    await client.query("COMMIT");
    expect(await tokens(`${db.otherSchema.quoted} WHERE ${db.keyIs("k")}`)).toEqual([1]);

    // A second service would get separate marks if it were told to create its own table.
    await client.query("START TRANSACTION");
    const ownTable = table.replace(/^\w+/, db.defaultSchema);
    const second = await settled(db.guard(client, { key: "k", token: 1 }, { table: ownTable }));
    await client.query("ROLLBACK");
    expect(second).toMatchObject({ code: "MARK_TABLE_MISSING", existingTable: table, statement: undefined });
    expect(String(second)).toContain(`{ table: "${table}" }`);
  });

  return { markOf, row, prepare, set, inTransaction, resource };
}

/** The error of a rejected promise, otherwise undefined. */
export function settled(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => undefined,
    (error: unknown) => error,
  );
}
