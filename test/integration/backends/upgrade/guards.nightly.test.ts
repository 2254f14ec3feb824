/** A guard of either version rejects a token below the other version's mark. */
import { Redis } from "ioredis";
import { MongoClient } from "mongodb";
import mysql2 from "mysql2/promise";
import pg from "pg";
import { expect } from "vitest";
import type { LeaseLike, MultiLeaseLike } from "../../../../src/guard/shared/lease.js";
import { test } from "../../../support/kit.js";
import { chosenStores, describeStore, start, type After } from "../every/store.js";
import { DIRECTIONS, type Version } from "./versions.js";

type Lease = LeaseLike | MultiLeaseLike;

/** One version's guard. Only the first version on a server runs `setUp`. */
interface Guard {
  setUp?(): Promise<unknown>;
  pass(lease: Lease): Promise<unknown>;
}

/** By kind of store. The memory guard's marks end with its process. */
const GUARDS: Readonly<Record<string, (version: Version, url: string, after: After) => Guard>> = {
  redis(version, url, after) {
    const client = new Redis(url);
    after(() => client.disconnect());
    const guard = version.load("guard/redis").redisGuard(client);
    return { pass: (lease) => guard.eval(lease, "return 1") };
  },
  postgres(version, url, after) {
    // `end()` resolves before the connections have closed, so they may still see the server stop.
    const pool = new pg.Pool({ connectionString: url }).on("error", () => undefined);
    after(() => pool.end());
    const guard = version.load("guard/postgres").postgresGuard(pool);
    return { setUp: () => guard.createTable(), pass: (lease) => guard.transaction(lease, () => undefined) };
  },
  mysql(version, url, after) {
    const pool = mysql2.createPool(url);
    after(() => pool.end());
    const guard = version.load("guard/mysql").mysqlGuard(pool);
    return { setUp: () => guard.createTable(), pass: (lease) => guard.transaction(lease, () => undefined) };
  },
  mongodb(version, url, after) {
    const client = new MongoClient(url);
    after(() => client.close());
    const accounts = client.db("shop").collection<{ _id: string }>("accounts");
    const guard = version.load("guard/mongodb").mongodbGuard(accounts);
    const find = (key: string, token: LeaseLike["token"]) => guard.findOne({ key, token }, { _id: key });
    return {
      setUp: () => accounts.insertMany(KEYS.map((_id) => ({ _id }))),
      // A document has the mark of one key.
      pass: (lease) =>
        "tokens" in lease
          ? Promise.all([...lease.tokens].map(([key, token]) => find(key, token)))
          : find(lease.key, lease.token),
    };
  },
};

const KEYS = ["account:7", "cart:{7}", "Größe 'a'/b", "k".repeat(500)];
const TOKEN = 1_796_000_000_000_000;
const STALE = { code: "STALE_TOKEN" };

for (const store of await chosenStores()) {
  const open = GUARDS[store.kind];
  if (open === undefined) continue;

  await describeStore(store, "recipes", () => {
    test.for(DIRECTIONS)("the guard's marks survive $title", async ({ first, second }, { after }) => {
      const server = await start(store);
      after(() => server.stop());
      const [earlier, later] = [open(first, server.url, after), open(second, server.url, after)];
      await earlier.setUp?.();

      for (const key of KEYS) {
        await earlier.pass({ key, token: TOKEN });
        await expect(later.pass({ key, token: TOKEN - 1 }), key).rejects.toMatchObject(STALE);
        await later.pass({ key, token: TOKEN + 1 });
        await expect(earlier.pass({ key, token: TOKEN }), key).rejects.toMatchObject(STALE);
      }

      await earlier.pass({ tokens: new Map(KEYS.map((key) => [key, TOKEN + 3])) });
      for (const key of KEYS)
        await expect(later.pass({ key, token: TOKEN + 2 }), key).rejects.toMatchObject(STALE);
    });
  });
}

test.for(DIRECTIONS)("the fencing headers survive $title", ({ first, second }) => {
  for (const key of KEYS) {
    const headers = first.load("guard/http").fencingHeaders({ key, token: TOKEN });
    expect(second.load("guard/http").leaseFromHeaders(headers)).toEqual({ key, token: TOKEN });
  }
});
