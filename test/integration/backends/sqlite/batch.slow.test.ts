/** Operations of one turn of the event loop share a transaction. */
import { describe, expect, vi } from "vitest";
import { fakeRealTime } from "../../../support/vitest/fake-real-time.js";
import { sqlite } from "../../../../src/backends/sqlite.js";
import type { BackendError } from "../../../../src/core/errors/errors.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { acquire, ALICE, BOB, expectFault, grant, putInService } from "../../../support/kit.js";
import { test as sqliteTest } from "./kit.js";

/** A session whose transactions are counted. */
interface Counted {
  readonly session: BackendSession;
  /** How many transactions have started since the last call. */
  readonly started: () => number;
}

const test = sqliteTest.extend<{ counted: (path: string) => Promise<Counted> }>({
  counted: async ({ hooked, session }, use) => {
    await use(async (path) => {
      let count = 0;
      const database = hooked(path, (sql) => {
        if (sql.startsWith("BEGIN")) count++;
      });
      // Large enough that proposals are never limited.
      const opened = session(sqlite(database), { maxValidityMs: 10_000, clockSkewMs: 9_000 });
      await putInService(opened);
      count = 0;
      return {
        session: opened,
        started() {
          const before = count;
          count = 0;
          return before;
        },
      };
    });
  },
});

describe("operations of one turn on a file", () => {
  test("share one transaction for up to 128 writes, and refusals need none", async ({ path, counted }) => {
    const { session, started } = await counted(path);
    const keys = Array.from({ length: 250 }, (_, i) => `k${i}`);
    const fences = await Promise.all(keys.map((key) => grant(session, key, { ttlMs: 10_000 })));
    expect(new Set(fences).size).toBe(keys.length);
    expect(started()).toBe(2);
    const held = await Promise.all(
      keys.map(async (key) => (await acquire(session, key, { owner: BOB })).kind),
    );
    expect([new Set(held), started()]).toEqual([new Set(["held"]), 0]);
    const token = fences.reduce((a, b) => (a > b ? a : b)) + 7n;
    const [extended, other] = await Promise.all([
      session.extend({ key: "k1", owner: ALICE, ttlMs: 15_000, token, mayHeal: false }),
      grant(session, "other"),
      ...keys.slice(2).map((key) => session.release(key, ALICE)),
    ]);
    // The writes that follow the batch of reads join the releases.
    expect([extended.kind, started()]).toEqual(["extended", 2]);
    expect((await session.inspect("other")).lock?.fence).toBe(other);
    for (const key of ["k2", "k249"]) expect((await session.inspect(key)).lock).toBeUndefined();
    await grant(session, "alone");
    expect(started()).toBe(1);
  });

  for (const [how, what] of [
    ["ABORT", "one statement"],
    ["ROLLBACK", "the whole transaction"],
  ] as const) {
    test(`a failure stays with its own: a trigger that undoes ${what} for one key`, async ({
      path,
      database,
      ready,
    }) => {
      const session = await ready(path);
      database(path).exec(
        `CREATE TRIGGER poison BEFORE INSERT ON quorum_lock WHEN NEW.key = CAST('poison' AS BLOB)
         BEGIN SELECT RAISE(${how}, 'not this one'); END`,
      );
      const [first, poison, last] = ["first", "poison", "last"].map((key) => acquire(session, key));
      await expectFault(poison as Promise<unknown>, "BACKEND_REFUSED", /not this one/);
      expect([(await first)?.kind, (await last)?.kind]).toEqual(["granted", "granted"]);
      expect((await session.inspect("poison")).lock).toBeUndefined();
      expect((await session.inspect("first")).lock?.owner).toBe(ALICE);
    });
  }

  test.for(["counter", "fence"])(
    "a row with a damaged %s fails only its own operation",
    async (column, { path, database, ready }) => {
      const session = await ready(path);
      await grant(session, "damaged");
      database(path).exec(`UPDATE quorum_lock SET ${column} = 'many' WHERE key = CAST('damaged' AS BLOB)`);
      const [first, damaged, last] = ["first", "damaged", "last"].map((key) => acquire(session, key));
      await expectFault(damaged as Promise<unknown>, "BACKEND_WRONG_TYPE");
      expect([(await first)?.kind, (await last)?.kind]).toEqual(["granted", "granted"]);
      await grant(session, "another");
      const page = { cursor: undefined, pageSize: 10 };
      expect(await session.list({ ...page, prefix: "an" })).toMatchObject({ keys: ["another"] });
      await expectFault(session.list({ ...page, prefix: "da" }), "BACKEND_WRONG_TYPE");
    },
  );

  test("writes that wait for another process share one transaction", async ({ path, database, counted }) => {
    const { session, started } = await counted(path);
    const other = database(path);
    other.exec("BEGIN IMMEDIATE");
    const first = acquire(session, "first");
    await new Promise((resolve) => setImmediate(resolve));
    const later = Array.from({ length: 5 }, (_, i) => acquire(session, `k${i}`));
    expect((await session.inspect("first")).lock, "reading waits for nobody").toBeUndefined();
    other.exec("COMMIT");
    const tries = started();
    expect((await first).kind).toBe("granted");
    expect((await Promise.all(later)).map(({ kind }) => kind)).toEqual(later.map(() => "granted"));
    // Attempts that met the lock began no transaction.
    expect(started()).toBe(1);
    expect(tries).toBeGreaterThan(0);
  });

  test.for([
    ["is retried as a whole", ["BUSY"], "granted", 2],
    ["is split if its retry fails for another reason", ["BUSY", "FULL"], "granted", 4],
    ["fails as a whole after two seconds", ["BUSY", "BUSY", "BUSY"], "BACKEND_BUSY", 3],
  ] as const)(
    "a commit that a reader blocks %s",
    async ([, errors, outcome, expectedCommits], { path, ready, hooked, session }) => {
      await ready(path);
      fakeRealTime({ toFake: ["performance"] });
      let commits = 0;
      const database = hooked(path, (sql) => {
        const error = sql === "COMMIT" ? errors[commits++] : undefined;
        if (error === undefined) return;
        vi.advanceTimersByTime(1_001);
        throw Object.assign(new Error(error), { code: `SQLITE_${error}` });
      });
      const opened = session(sqlite(database));

      const outcomes = ["a", "b"].map((key) =>
        acquire(opened, key).then(
          ({ kind }) => kind,
          ({ code }: BackendError) => code,
        ),
      );
      expect(await Promise.all(outcomes)).toEqual([outcome, outcome]);
      expect(commits).toBe(expectedCommits);
    },
  );
});
