/** Random application code around guarded transactions, with real leases and a real database. */
import { randomUUID } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { createLocker, type Locker } from "../../../src/index.js";
import { fc } from "../../tools/fast-check.js";
import { settled } from "./sql.js";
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

type Step = (typeof SIMPLE_STEPS)[number] | { readonly nested: Call; readonly swallowsError: boolean };

/** One guarded transaction. */
interface Call {
  readonly keys: readonly string[];
  readonly steps: readonly Step[];
}

/** Only nested calls use the key "c", and they don't nest further. Programs would otherwise deadlock, as with any nested locks. */
const simpleStep = fc.oneof(fc.constant("write" as const), fc.constantFrom(...SIMPLE_STEPS));
const call = fc.shuffledSubarray(["a", "b"], { minLength: 1 }).chain((keys) => {
  const nested = fc.record({
    keys: fc.shuffledSubarray([...keys, "c"], { minLength: 1 }),
    steps: fc.array(simpleStep, { maxLength: 3 }),
  });
  const step = fc.oneof(
    { arbitrary: simpleStep, weight: 4 },
    fc.record({ nested, swallowsError: fc.boolean() }),
  );
  return fc.record({ keys: fc.constant(keys), steps: fc.array(step, { maxLength: 5 }) });
});
/** Calls that start at the same time. */
const program = fc.array(call, { minLength: 1, maxLength: 4 });

const KEYS = ["a", "b", "c"];
const MAX_WRITES = 120;

export function testRandomPrograms(driver: Driver, urlOf: () => string, numRuns: number): void {
  test("random programs store what their outcomes say, and leave the pool whole", async () => {
    const [pool, observer] = [driver.open(urlOf(), 10), driver.open(urlOf())];
    const locker = createLocker({ backends: [memory()] });
    onTestFinished(async () => void (await Promise.all([pool.end(), observer.end(), locker.close()])));
    await pool.rows(driver.schema);
    await pool.rows("CREATE TABLE written (program varchar(40), n int PRIMARY KEY)");
    // Writes are updates. On MySQL, an undone insert leaves a gap lock, on which a program's own transactions would deadlock.
    const rows = Array.from({ length: MAX_WRITES }, (_, i) => `('', ${i + 1})`);
    await pool.rows(`INSERT INTO written VALUES ${rows.join()}`);

    const property = fc.asyncProperty(program, async (calls) => {
      const id = randomUUID();
      const { committed, fencedKeys, violations } = await run(calls, { id, pool, locker });

      expect(violations).toEqual([]);
      expect(pool.inUse()).toBe(0);
      const stored = await observer.rows(`SELECT n FROM written WHERE program = '${id}' ORDER BY n`);
      expect(stored).toEqual(committed.sort((a, b) => a - b).map((n) => ({ n })));
      // An older holder is stale exactly where a call has committed, and no open transaction blocks it.
      for (const key of KEYS) {
        const error = await settled(observer.transaction({ key: id + key, token: 1 }, () => undefined));
        expect(codeOf(error), key).toBe(fencedKeys.has(key) ? "STALE_TOKEN" : undefined);
      }
    });
    await fc.assert(property, { numRuns });
  });
}

async function run(calls: readonly Call[], { id, pool, locker }: { id: string; pool: Pool; locker: Locker }) {
  const held = await locker.acquire(KEYS.map((key) => id + key));
  const stop = new AbortController();
  const isStopped = (): boolean => stop.signal.aborted || held.remainingMs === 0;
  const [committed, fencedKeys, violations] = [[] as number[], new Set<string>(), [] as string[]];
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

  async function transact(
    { keys, steps }: Call,
    { isRefused = false, hasOuterFailed = false } = {},
  ): Promise<void> {
    const rows: number[] = [];
    let mustFail = isRefused || hasOuterFailed;
    let hasInnerCommit = false;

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
        default: {
          const overlaps = step.nested.keys.some((key) => keys.includes(key));
          mustFail ||= overlaps;
          const inner = transact(step.nested, { isRefused: overlaps, hasOuterFailed: mustFail }).then(
            () => (hasInnerCommit = true),
          );
          return step.swallowsError ? settled(inner) : inner;
        }
      }
    }

    const error = await settled(
      pool.transaction(leaseOn(keys), async (tx) => {
        if (pool.inUse() > KEYS.length)
          violations.push("a call occupies a connection while it waits for its turn");
        for (const step of steps) {
          if (step === "return" || isStopped()) break;
          await perform(tx, step);
        }
        mustFail ||= isStopped();
      }),
    );

    if (error === undefined) {
      if (mustFail)
        violations.push("a call has committed, although it was nested, incomplete or told to stop");
      committed.push(...rows);
      for (const key of keys) fencedKeys.add(key);
      return;
    }
    if (hasInnerCommit && codeOf(error) !== "OUTCOME_UNKNOWN")
      violations.push("an error invites a retry, which would repeat an inner transaction");
    const code = codeOf(hasInnerCommit ? (error as Error).cause : error);
    const expected = ["declined"];
    if (mustFail) expected.push("NO_TRANSACTION", "ROLLED_BACK");
    if (isStopped()) expected.push("ROLLED_BACK");
    if (!expected.includes(String(code))) violations.push(`a call has failed with an unexpected ${code}`);
    throw error as Error;
  }

  await Promise.allSettled(calls.map((each) => transact(each)));
  await held.release();
  return { committed, fencedKeys, violations };
}

function codeOf(error: unknown): string | undefined {
  const { code, message } = Object(error) as { code?: string; message?: string };
  return code ?? message;
}
