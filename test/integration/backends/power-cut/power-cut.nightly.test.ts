/**
 * What a store has acknowledged survives a power cut. Killing a server can't show that, because the kernel
 * keeps its unsynced writes.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import Database from "libsql";
import pg from "pg";
import { describe, expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { redis } from "../../../../src/backends/redis.js";
import { sqlite, type SqliteBackendOptions } from "../../../../src/backends/sqlite.js";
import type { Backend, BackendSession } from "../../../../src/core/store/backend.js";
import { acquire, ALICE, BOB, grant, putInService, test as kitTest, type Kit } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startRedis } from "../../../support/servers/start-redis.js";
import { startPostgres } from "../../../support/servers/start-sql.js";
import { canMountDisks, moveToDisk, type Disk } from "./disk.js";

/** A store on a disk of its own. */
interface Machine {
  readonly disk: Disk;
  connect(): Backend;
  /** Cuts the power, and starts the store again. */
  powerCycle(): Promise<void>;
}

type Setup = (kit: Pick<Kit, "after" | "client">) => Promise<Machine>;

/** `write` is the only thing that happens between a flush and the cut. Any later sync would save it too. */
type CutAfter = <T>(
  setup: Setup,
  write: (session: BackendSession) => Promise<T>,
) => Promise<{ readonly written: T; readonly restarted: BackendSession }>;

const KEY = "report";

const test = kitTest
  .extend<{ cutAfter: CutAfter }>({
    cutAfter: ({ after, client, session }, use) =>
      use(async (setup, write) => {
        const machine = await setup({ after, client });
        const before = session(machine.connect());
        await putInService(before);
        machine.disk.flush();

        const written = await write(before);
        await machine.powerCycle();
        return { written, restarted: session(machine.connect()) };
      }),
  })
  .runIf(canMountDisks());

await describeWithServer("postgres", "a power cut under PostgreSQL", () => {
  // The adapter must override the first setting. With the second, the server doesn't sync by chance.
  const lazy = ["--synchronous_commit=off", "--wal_writer_delay=10s"];
  itKeepsLocks(onPostgres(lazy));
  itKeepsMetadata(onPostgres(lazy));
  itLosesLocks("with fsync off", onPostgres(["--fsync=off"]));
});

await describeWithServer("redis-7", "a power cut under durable Redis", () => {
  itKeepsLocks(onRedis("always"));
  itKeepsMetadata(onRedis("always"));
  itLosesLocks("with appendfsync no", onRedis("no"));
});

// The boot id stays the same here. `sqlite/reboot.slow.test.ts` changes it.
describe("a power cut under SQLite", () => {
  describe('with synchronous: "full"', () => itKeepsLocks(onSqlite({ synchronous: "full" })));
  itKeepsMetadata(onSqlite({}));
  itLosesLocks("by default", onSqlite({}));

  test("keeps a lock that outlives its holder", async ({ cutAfter }) => {
    const hold = { key: KEY, owner: ALICE, ttlMs: 15_000, proposal: BigInt(Date.now()) * 1000n };
    const { restarted } = await cutAfter(onSqlite({}), (session) =>
      session.acquire(hold, { outlivesHolder: true, hasGivenUp: () => false }),
    );

    expect(await acquire(restarted, KEY, { owner: BOB })).toMatchObject({ kind: "held" });
  });

  test("keeps a counter that is ahead of the clock", async ({ cutAfter }) => {
    const tomorrow = BigInt(Date.now() + 86_400_000) * 1000n;
    const { written: token, restarted } = await cutAfter(onSqlite({}), async (session) => {
      await session.raiseCounter(KEY, tomorrow);
      return grant(session, KEY);
    });

    expect((await restarted.inspect(KEY)).counter).toBe(token);
  });
});

function itKeepsLocks(setup: Setup): void {
  test("keeps a granted lock and its counter", async ({ cutAfter }) => {
    const { written: token, restarted } = await cutAfter(setup, (session) => grant(session, KEY));

    expect(await restarted.inspect(KEY)).toMatchObject({
      lock: { owner: ALICE, fence: token },
      counter: token,
    });
    expect(await acquire(restarted, KEY, { owner: BOB })).toMatchObject({ kind: "held" });
  });
}

function itKeepsMetadata(setup: Setup): void {
  test("keeps a change of the metadata record", async ({ cutAfter }) => {
    const { written, restarted } = await cutAfter(setup, async (session) => {
      await session.quarantine();
      return (await session.status()).identity.incarnation;
    });

    expect((await restarted.status()).identity.incarnation).toBe(written);
  });
}

/** The control. If the cut dropped nothing, the other tests couldn't fail. */
function itLosesLocks(when: string, setup: Setup): void {
  test(`${when}, loses the latest lock and its counter`, async ({ cutAfter }) => {
    const { restarted } = await cutAfter(setup, (session) => grant(session, KEY));

    expect(await restarted.inspect(KEY)).toMatchObject({ lock: undefined, counter: 0n });
  });
}

function onPostgres(args: readonly string[]): Setup {
  return async ({ after }) => {
    const server = await startPostgres({ args });
    return onServer(server, after, () => {
      const pool = new pg.Pool({ connectionString: server.url });
      after(() => pool.end());
      return postgres(pool);
    });
  };
}

function onRedis(appendfsync: "always" | "no"): Setup {
  return async ({ after, client }) => {
    const server = await startRedis({ appendOnly: "always", args: ["--appendfsync", appendfsync] });
    return onServer(server, after, () => redis(client(server), { durable: true }));
  };
}

async function onServer(
  server: RunningServer,
  after: Kit["after"],
  connect: () => Backend,
): Promise<Machine> {
  after(() => server.stop());
  await server.kill();
  const disk = moveToDisk(join(server.dir, "data"), after);
  await server.restart("kept");
  return {
    disk,
    connect,
    async powerCycle() {
      await server.kill();
      disk.cutPower();
      await server.restart("kept");
    },
  };
}

function onSqlite(options: SqliteBackendOptions): Setup {
  return async ({ after }) => {
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-sqlite-"));
    after(() => rmSync(folder, { recursive: true }));
    const disk = moveToDisk(folder, after);
    return {
      disk,
      connect() {
        const database = new Database(join(folder, "locks.db"));
        after(() => database.close());
        return sqlite(database, options);
      },
      powerCycle: async () => disk.cutPower(),
    };
  };
}
