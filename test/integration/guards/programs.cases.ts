/** Random application code around guarded transactions, with real leases and a real database. */
import { randomUUID } from "node:crypto";
import knex from "knex";
import { expect, onTestFinished, test } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { checkPostgresToken, type LeaseLike, type MultiLeaseLike } from "../../../src/guard/postgres.js";
import { createLocker, type Locker } from "../../../src/index.js";
import { fc } from "../../support/fast-check.js";
import { checkInMysql, settled } from "./sql.js";
import type { Driver, Pool, Tx } from "./transaction.cases.js";

const SIMPLE_STEPS = [
  "write",
  "write in parallel",
  "undo a write",
  "throw",
  "return",
  "abort",
  "release",
] as const;

const ROUTES = ["the same pool", "a second pool", "an ORM"] as const;
/**
 * An abandoned branch of `Promise.all` goes on after the other branch has thrown. A late one only starts once
 * the outer call has ended.
 */
const HANDLINGS = ["awaited", "swallowed", "abandoned", "abandoned and late"] as const;

type Step = (typeof SIMPLE_STEPS)[number] | Nested;
type Routes = Readonly<Record<(typeof ROUTES)[number], Route>>;
interface Route {
  transaction<T>(lease: LeaseLike | MultiLeaseLike, callback: (tx: Tx) => T | PromiseLike<T>): Promise<T>;
}

/** A helper with a transaction of its own. */
interface Nested {
  readonly nested: Call;
  readonly route: keyof Routes;
  readonly handling: (typeof HANDLINGS)[number];
}

/** One guarded transaction. */
interface Call {
  readonly keys: readonly string[];
  readonly steps: readonly Step[];
}

/** Only nested calls use the key "c". */
const simpleStep = fc.oneof(fc.constant("write" as const), fc.constantFrom(...SIMPLE_STEPS));
const call = fc.shuffledSubarray(["a", "b"], { minLength: 1 }).chain((keys) => {
  const nested = fc.record({
    keys: fc.shuffledSubarray([...keys, "c"], { minLength: 1 }),
    steps: fc.array(simpleStep, { maxLength: 3 }),
  });
  const step = fc.oneof(
    { arbitrary: simpleStep, weight: 4 },
    fc.record({ nested, route: fc.constantFrom(...ROUTES), handling: fc.constantFrom(...HANDLINGS) }),
  );
  return fc.record({ keys: fc.constant(keys), steps: fc.array(step, { maxLength: 5 }) });
});
/** Calls that start at the same time. */
const program = fc.array(call, { minLength: 1, maxLength: 4 });

const KEYS = ["a", "b", "c"];
const MAX_WRITES = 120;

export function testRandomPrograms(driver: Driver, urlOf: () => string, numRuns: number): void {
  test("random programs store what their outcomes say, and leave the pool whole", async () => {
    const [pool, second, observer] = [
      driver.open(urlOf(), 10),
      driver.open(urlOf(), 10),
      driver.open(urlOf()),
    ];
    const orm = openOrm(driver, urlOf());
    const routes = { "the same pool": pool.guard(), "a second pool": second.guard(), "an ORM": orm };
    const locker = createLocker({ backends: [memory()] });
    onTestFinished(async () => {
      await Promise.all([pool.end(), second.end(), orm.end(), observer.end(), locker.close()]);
    });
    await pool.guard().createTable();
    await pool.rows("CREATE TABLE written (program varchar(40), n int PRIMARY KEY)");
    // Writes are updates. On MySQL, an undone insert leaves a gap lock, on which a program's own transactions
    // would deadlock.
    const rows = Array.from({ length: MAX_WRITES }, (_, i) => `('', ${i + 1})`);
    await pool.rows(`INSERT INTO written VALUES ${rows.join()}`);

    const property = fc.asyncProperty(program, async (calls) => {
      const id = randomUUID();
      const { committed, fencedKeys, violations } = await run(calls, { id, pool, routes, locker });

      expect(violations).toEqual([]);
      expect(pool.inUse() + second.inUse()).toBe(0);
      const stored = await observer.rows(`SELECT n FROM written WHERE program = '${id}' ORDER BY n`);
      expect(stored).toEqual(committed.sort((a, b) => a - b).map((n) => ({ n })));
      // An older holder is stale exactly where a call has committed, and no open transaction blocks it.
      for (const key of KEYS) {
        const error = await settled(
          observer.guard().transaction({ key: id + key, token: 1 }, () => undefined),
        );
        expect(codeOf(error), key).toBe(fencedKeys.has(key) ? "STALE_TOKEN" : undefined);
      }
    });
    await fc.assert(property, { numRuns });
  });
}

/** Knex's transactions, guarded as the guide shows. */
function openOrm({ kind }: Driver, connection: string): Route & Pick<Pool, "end"> {
  const db = knex({ client: kind === "mysql" ? "mysql2" : "pg", connection });
  const guard = kind === "mysql" ? checkInMysql : checkPostgresToken;
  return {
    transaction: (lease, callback) =>
      db.transaction(async (trx) => {
        const tx = { query: async (text: string): Promise<unknown> => trx.raw(text) };
        await guard(tx, lease);
        return callback(tx);
      }),
    end: () => db.destroy(),
  };
}

async function run(
  calls: readonly Call[],
  { id, pool, routes, locker }: { id: string; pool: Pool; routes: Routes; locker: Locker },
) {
  const held = await locker.acquire(KEYS.map((key) => id + key));
  const stop = new AbortController();
  const isStopped = (): boolean => stop.signal.aborted || held.remainingMs === 0;
  const [committed, fencedKeys, violations] = [[] as number[], new Set<string>(), [] as string[]];
  const helpers: Promise<unknown>[] = [];
  let writes = 0;

  function leaseOn(keys: readonly string[]) {
    const tokens = keys.map((key) => [id + key, held.tokens.get(id + key) as number] as const);
    const [key, token] = tokens[0] ?? expect.fail("a call has no key");
    return {
      ...(keys.length === 1 ? { key, token } : { tokens: new Map(tokens) }),
      signal: stop.signal,
      get remainingMs() {
        return held.remainingMs;
      },
    };
  }

  async function write(tx: Tx): Promise<number> {
    const n = ++writes;
    await tx.query(`UPDATE written SET program = '${id}' WHERE n = ${n}`);
    return n;
  }

  async function transact({ keys, steps }: Call, nestedThrough?: keyof Routes): Promise<void> {
    const rows: number[] = [];
    let mustFail = nestedThrough !== undefined;

    function callHelper({ nested, route, handling }: Nested): Promise<unknown> {
      mustFail = true;
      const start = (): Promise<void> => transact(nested, route);
      const helper = handling === "abandoned and late" ? ended.then(start) : start();
      helpers.push(settled(helper));
      if (handling === "awaited") return helper;
      if (handling === "swallowed") return settled(helper);
      return Promise.all([helper, Promise.reject(new Error("declined"))]);
    }

    async function perform(tx: Tx, step: Exclude<Step, "return">): Promise<unknown> {
      switch (step) {
        case "write":
          return rows.push(await write(tx));
        case "write in parallel":
          return rows.push(...(await Promise.all([write(tx), write(tx)])));
        case "undo a write":
          await tx.query("SAVEPOINT mine");
          await write(tx);
          return tx.query("ROLLBACK TO SAVEPOINT mine");
        case "throw":
          throw new Error("declined");
        case "abort":
          return stop.abort();
        case "release":
          return held.release();
        default:
          return callHelper(step);
      }
    }

    const ended: Promise<unknown> = settled(
      routes[nestedThrough ?? "the same pool"].transaction(leaseOn(keys), async (tx) => {
        if (pool.inUse() > KEYS.length)
          violations.push("a call occupies a connection while it waits for its turn");
        for (const step of steps) {
          if (step === "return" || isStopped()) break;
          await perform(tx, step);
        }
        mustFail ||= isStopped();
      }),
    );

    const error = await ended;
    if (error === undefined) {
      if (mustFail)
        violations.push("a call has committed, although it was nested, incomplete or told to stop");
      committed.push(...rows);
      for (const key of keys) fencedKeys.add(key);
      return;
    }
    const code = codeOf(error);
    const expected = ["declined"];
    if (mustFail) expected.push("NO_TRANSACTION");
    if (isStopped()) expected.push("ROLLED_BACK");
    if (!expected.includes(String(code))) violations.push(`a call has failed with an unexpected ${code}`);
    throw error as Error;
  }

  await Promise.allSettled(calls.map((each) => transact(each)));
  await Promise.all(helpers);
  await held.release();
  return { committed, fencedKeys, violations };
}

function codeOf(error: unknown): string | undefined {
  const { code, message } = Object(error) as { code?: string; message?: string };
  return code ?? message;
}
