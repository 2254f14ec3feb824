/** Operations of one turn of the event loop share a statement. */
import pg from "pg";
import { expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import type { Statements } from "../../../../src/backends/postgres/statements.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import {
  acquire,
  ALICE,
  BOB,
  checkFault,
  eventually,
  expectFault,
  grant,
  putInService,
  timed,
} from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { test as postgresTest } from "./kit.js";

/** A session whose statements are counted. */
interface Counted {
  readonly session: BackendSession;
  /** How often each statement was sent since the last call. */
  readonly sent: () => Readonly<Record<string, number>>;
}

/** Longer than a busy machine takes to ask for each key alone. */
const LONG_MS = 60_000;

/** The search for expired rows, which joins the traffic after a second. */
const SWEEP: keyof Statements = "scan";

const test = postgresTest.extend<{
  counted: (server: RunningServer, maxConnections?: number) => Promise<Counted>;
}>({
  counted: async ({ pool, session }, use) => {
    await use(async (server, maxConnections = 4) => {
      let names: string[] = [];
      class Client extends pg.Client {
        override query(...args: unknown[]): never {
          const [asked] = args as [{ readonly name?: string } | undefined];
          const name = /^quorum-lock (\S+)/.exec(asked?.name ?? "")?.[1];
          if (name !== undefined && name !== SWEEP) names.push(name);
          return Reflect.apply(super.query, this, args) as never;
        }
      }
      const backend = postgres(pool(server, { Client } as pg.PoolConfig), { maxConnections });
      const opened = session(backend, { maxValidityMs: LONG_MS });
      await putInService(opened);
      await grant(opened, "warm");
      names = [];
      return {
        session: opened,
        sent() {
          const counts: Record<string, number> = {};
          for (const name of names) counts[name] = (counts[name] ?? 0) + 1;
          names = [];
          return counts;
        },
      };
    });
  },
});

await describeWithServer("postgres", "operations of one turn", () => {
  test("wait for the disk if one of them releases a long lock", async ({ inUse }) => {
    const { session, client } = await inUse();
    const long = ALICE.replace(/^\w+/, "$&~120000");
    await grant(session, "warm");
    await client.query(`CREATE TABLE public.commits (key text, mode text);
      CREATE FUNCTION public.note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO public.commits VALUES (convert_from(NEW.key, 'UTF8'), current_setting('synchronous_commit')); RETURN NULL; END $$;
      CREATE TRIGGER note AFTER UPDATE ON quorum_lock FOR EACH ROW WHEN (NEW.fence IS NULL) EXECUTE FUNCTION public.note()`);

    const owners = { short: ALICE, long, first: ALICE, second: long };
    for (const [key, owner] of Object.entries(owners)) await grant(session, key, { owner });
    await session.release("short", ALICE);
    await session.release("long", long);
    await Promise.all([session.release("first", ALICE), session.release("second", long)]);

    const { rows } = await client.query<{ key: string; mode: string }>("SELECT * FROM commits");
    const modes = Object.fromEntries(rows.map(({ key, mode }) => [key, mode]));
    expect(modes).toEqual({ short: "off", long: "on", first: "on", second: "on" });
  });

  test("refuse a key with a long lock in one statement", async ({ postgresServer, counted }) => {
    const { session, sent } = await counted(await postgresServer());
    await grant(session, "k", { owner: ALICE.replace(/^\w+/, "$&~3600000"), ttlMs: 3_600_000 });
    sent();
    expect((await acquire(session, "k", { owner: BOB })).kind).toBe("held");
    expect(sent()).toEqual({ acquireOne: 1 });
  });

  test("share one statement for each kind, up to 128 in each", async ({ postgresServer, counted }) => {
    const { session, sent } = await counted(await postgresServer());
    const keys = Array.from({ length: 250 }, (_, i) => `k${i}`);
    const fences = await Promise.all(keys.map((key) => grant(session, key)));
    expect(sent()).toEqual({ acquire: 2 });
    const token = fences.reduce((a, b) => (a > b ? a : b)) + 7n;
    const asked = keys.map((key) => ({ key, owner: ALICE, ttlMs: 15_000, token, mayHeal: false }));
    const extended = await Promise.all(asked.map((each) => session.extend(each)));
    expect(new Set(extended.map(({ kind }) => kind))).toEqual(new Set(["extended"]));
    expect(sent()).toEqual({ extend: 2 });
    expect((await session.inspect("k249")).counter).toBe(token);
    await grant(session, "alone");
    expect(sent()).toEqual({ read: 1, acquireOne: 1 });
    const released = await Promise.all(keys.map((key) => session.release(key, ALICE)));
    expect(new Set(released)).toEqual(new Set(["released"]));
    expect(sent()).toEqual({ release: 2 });
    for (const key of ["k0", "k249"]) expect((await session.inspect(key)).lock).toBeUndefined();
  });

  test("join, renew and leave 50 wait queues with one statement each", async ({
    postgresServer,
    counted,
  }) => {
    const { session, sent } = await counted(await postgresServer());
    const keys = Array.from({ length: 50 }, (_, i) => `${i}`);
    const waiters = async (): Promise<unknown> => (await session.inspect("49")).waiting?.tickets;
    const wait = (key: string): Promise<unknown> =>
      session.acquire({
        key,
        owner: BOB,
        ttlMs: LONG_MS,
        proposal: 1n,
        ticket: { id: key, since: 1n, waitsMs: LONG_MS },
      });
    await Promise.all(keys.map((key) => grant(session, key, { ttlMs: LONG_MS })));
    sent();

    await Promise.all(keys.map(wait));
    expect(sent()).toEqual({ acquire: 1, join: 1 });
    expect(await Promise.all(keys.map(wait))).toMatchObject(keys.map(() => ({ kind: "held" })));
    expect(sent()).toEqual({ join: 1 });
    expect(await waiters()).toBe(1);
    await Promise.all(keys.map(async (key) => session.leave?.(key, key)));
    expect(await waiters()).toBeUndefined();
    expect(sent()).toEqual({ leave: 1, read: 2 });
  });

  test("keep the earliest tickets of a full wait queue, without the slow path", async ({
    postgresServer,
    counted,
  }) => {
    const { session, sent } = await counted(await postgresServer());
    await grant(session, "k", { ttlMs: LONG_MS });
    sent();
    for (const since of [...Array.from({ length: 70 }, (_, i) => 10 + i), 5]) {
      const ticket = { id: `${since}`, since: BigInt(since), waitsMs: LONG_MS };
      await session.acquire({ key: "k", owner: BOB, ttlMs: LONG_MS, proposal: 1n, ticket });
    }
    expect(sent()).toEqual({ acquireOne: 71, joinOne: 71 });
    expect((await session.inspect("k")).waiting).toEqual({ tickets: 64, since: 5n });
  });

  test("one statement grants a key to the first of 64 acquires and refuses the others", async ({
    postgresServer,
    counted,
  }) => {
    const { session, sent } = await counted(await postgresServer());
    const owners = Array.from({ length: 64 }, (_, i) => i.toString(16).padStart(32, "0"));
    const contend = (): Promise<string[]> =>
      Promise.all(owners.map(async (owner) => (await acquire(session, "k", { owner })).kind));
    expect(await contend()).toEqual(["granted", ...Array.from({ length: 63 }, () => "held")]);
    expect(await contend(), "the holder again").toEqual([
      "granted",
      ...Array.from({ length: 63 }, () => "held"),
    ]);
    expect(sent(), "the holder writes its lock again").toEqual({ acquire: 2, read: 1, put: 1 });
    const twice = await Promise.all([1, 2].map(() => grant(session, "twice")));
    expect(twice[0]).toBe(twice[1]);
    const held = await acquire(session, "twice", { owner: BOB });
    if (held.kind !== "held") throw new Error(held.kind);
    const released = await Promise.all([1, 2, 3].map(() => session.release("twice", ALICE)));
    expect(released.filter((reply) => reply === "released")).toHaveLength(1);
  });

  test("never scan the whole table, even with a plan that was made for a small one", async ({ inUse }) => {
    const { session, client } = await inUse();
    await client.query("ANALYZE quorum_lock");
    const scans = async (): Promise<{ whole: number; by_key: number }> => {
      const { rows } = await client.query(
        "SELECT seq_scan::int AS whole, idx_scan::int AS by_key FROM pg_stat_user_tables WHERE relname = 'quorum_lock'",
      );
      return (rows as { whole: number; by_key: number }[])[0] ?? { whole: Number.NaN, by_key: Number.NaN };
    };
    // A connection reports what it did when it does something more than a second later.
    const reported = async (
      isReported: (now: Awaited<ReturnType<typeof scans>>) => boolean,
    ): Promise<boolean> => {
      await session.inspect("a0");
      return isReported(await scans());
    };
    await eventually("the scan that built the index is counted", () => reported(({ whole }) => whole > 0));
    const before = await scans();
    for (let round = 0; round < 10; round++) {
      const keys = ["a", "b"].map((key) => `${key}${round}`);
      const fences = await Promise.all(keys.map((key) => grant(session, key)));
      const token = fences.reduce((a, b) => (a > b ? a : b));
      const asked = keys.map((key) => ({ key, owner: ALICE, ttlMs: 15_000, token, mayHeal: false }));
      await Promise.all(asked.map((each) => session.extend(each)));
      await Promise.all(keys.map((key) => session.release(key, ALICE)));
    }
    await eventually("the server has counted them", () =>
      reported((now) => now.by_key >= before.by_key + 60),
    );
    expect((await scans()).whole).toBe(before.whole);
  });

  test("two processes that use the same keys in opposite orders do not deadlock", async ({
    postgresServer,
    counted,
  }) => {
    const server = await postgresServer(["-c", "deadlock_timeout=5ms"]);
    const [one, other] = [await counted(server), await counted(server)];
    const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
    for (let round = 0; round < 30; round++) {
      const fresh = keys.map((key) => `${round % 3}:${key}`);
      const [forth, back] = await Promise.all([
        Promise.all(fresh.map(async (key) => (await acquire(one.session, key)).kind)),
        Promise.all(
          fresh.toReversed().map(async (key) => (await acquire(other.session, key, { owner: BOB })).kind),
        ),
      ]);
      const granted = forth.map(
        (kind, i) => [kind, back.at(-1 - i)].filter((each) => each === "granted").length,
      );
      expect(new Set(granted)).toEqual(new Set([1]));
      const extend = (session: BackendSession, key: string, owner: string): Promise<unknown> =>
        session.extend({ key, owner, ttlMs: 15_000, token: 1n, mayHeal: false });
      // Both update the same rows, although each owns only some of them.
      await Promise.all([
        ...fresh.flatMap((key) => [ALICE, BOB].map((owner) => extend(one.session, key, owner))),
        ...fresh
          .toReversed()
          .flatMap((key) => [ALICE, BOB].map((owner) => extend(other.session, key, owner))),
      ]);
      await Promise.all([
        ...fresh.map((key) => one.session.release(key, ALICE)),
        ...fresh.toReversed().map((key) => other.session.release(key, ALICE)),
        ...fresh.map((key) => other.session.release(key, BOB)),
        ...fresh.toReversed().map((key) => one.session.release(key, BOB)),
      ]);
    }
    expect(server.log()).not.toContain("deadlock detected");
  });
});

await describeWithServer("postgres", "a failure among the operations of one turn", () => {
  test("a damaged row, an invalid owner or an invalid token fails only its own operation", async ({
    inUse,
  }) => {
    const { session, client } = await inUse();
    const fence = await grant(session, "held");
    await grant(session, "damaged", { owner: BOB });
    await client.query("UPDATE quorum_lock SET expires_at = 'infinity' WHERE key = 'damaged'");
    const [first, damaged, nul, last] = ["first", "damaged", "nul", "last"].map((key) =>
      acquire(session, key, key === "nul" ? { owner: "\0" } : {}),
    ) as [ReturnType<typeof acquire>, Promise<unknown>, Promise<unknown>, ReturnType<typeof acquire>];
    const asked = { key: "held", owner: ALICE, ttlMs: 15_000, mayHeal: false };
    const tooLarge = session.extend({ ...asked, token: 1n << 70n });
    const beside = session.extend({ ...asked, key: "held-too", token: fence });
    await Promise.all([
      expectFault(damaged, "BACKEND_REFUSED", /infinit/),
      expectFault(nul, "BACKEND_REFUSED", /0x00/),
      expectFault(tooLarge, "BACKEND_REFUSED", /out of range/),
    ]);
    expect([(await first).kind, (await last).kind, (await beside).kind]).toEqual([
      "granted",
      "granted",
      "not-owner",
    ]);
    expect((await session.inspect("nul")).counter).toBe(0n);
  });

  test("a row that another transaction has locked barely delays the other operations", async ({ inUse }) => {
    const { session, client } = await inUse();
    for (const key of ["stuck", "mine", "his"]) await grant(session, key, { ttlMs: 1_900 });
    await session.release("stuck", ALICE);
    await client.query("BEGIN");
    await client.query("SELECT * FROM quorum_lock WHERE key IN ('stuck', 'his') FOR UPDATE");
    const stuck = [timed(acquire(session, "stuck")), timed(session.release("his", ALICE))];
    let isBusy = true;
    void Promise.race(stuck).then(() => (isBusy = false));
    const others = await Promise.all([
      timed(acquire(session, "a")),
      timed(acquire(session, "z")),
      timed(session.release("mine", ALICE)),
    ]);
    expect(others.map(({ value }) => (typeof value === "string" ? value : value?.kind))).toEqual([
      "granted",
      "granted",
      "released",
    ]);
    expect(isBusy, "the others did not wait for the locked rows").toBe(true);
    for (const { error } of await Promise.all(stuck)) checkFault(error, "BACKEND_BUSY", /55P03/);
    await client.query("ROLLBACK");
  });

  test("a new metadata record or a missing table is noticed, and releases work all the same", async ({
    inUse,
    ready,
  }) => {
    const { server, session, client } = await inUse();
    await grant(session, "mine");
    await (await ready(server)).quarantine();
    const [one, two, release] = await Promise.all([
      acquire(session, "one"),
      acquire(session, "two"),
      session.release("mine", ALICE),
    ]);
    expect([one.kind, two.kind, release]).toEqual(["quarantined", "quarantined", "released"]);
    await client.query("DROP TABLE quorum_lock");
    const gone = await Promise.all([
      acquire(session, "one").then(({ kind }) => kind),
      acquire(session, "two").then(({ kind }) => kind),
      session.release("mine", ALICE),
      session.release("other", ALICE),
    ]);
    expect(gone).toEqual(["blank", "blank", "not-owner", "not-owner"]);
  });
});
