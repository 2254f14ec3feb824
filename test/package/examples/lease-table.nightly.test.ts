/** The table in docs/locking/comparison.md that compares quorum-lock with examples/lease-table.mjs. */
import { once } from "node:events";
import pg from "pg";
import { expect } from "vitest";
import { postgres } from "../../../src/backends/postgres.js";
import { createLocker, type Locker } from "../../../src/index.js";
import { test } from "../../integration/backends/postgres/replication.js";
import { eventually, type Kit } from "../../support/kit.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { root } from "../installed.js";

type Job = (token: number, signal?: AbortSignal) => unknown;
/** Resolves to false if the key is held. */
type TryLock = (key: string, job: Job) => Promise<boolean>;

const { tryWithLease } = (await import(`${root}/examples/lease-table.mjs`)) as {
  readonly tryWithLease: (pool: pg.Pool, key: string, ttlMs: number, job: Job) => Promise<boolean>;
};
const SCHEMA =
  "CREATE TABLE leases (key text PRIMARY KEY, token bigint NOT NULL, expires_at timestamptz NOT NULL)";
const TTL_MS = 6_000;

function hostOn({ port }: { readonly port: number }, url: string, after: Kit["after"]) {
  const pool = new pg.Pool({ connectionString: url.replace(/:\d+/, `:${port}`), query_timeout: 1_000 });
  pool.on("error", () => undefined);
  const locker: Locker = createLocker({ backends: [postgres(pool)], ttlMs: TTL_MS, maxValidityMs: TTL_MS });
  after(() => locker.close());
  const locks: Record<"lease table" | "quorum-lock", TryLock> = {
    "lease table": (key, job) => tryWithLease(pool, key, TTL_MS, job),
    "quorum-lock": async (key, job) =>
      (await locker.tryWithLock(key, ({ token, signal }) => job(token, signal))) !== undefined,
  };
  return { pool, locker, locks };
}

/** Starts a job that only ends with its signal, and resolves once it runs. */
function hold(tryLock: TryLock): Promise<{ token: number; signal: AbortSignal | undefined }> {
  return new Promise((resolve) => {
    const job: Job = (token, signal) => {
      resolve({ token, signal });
      return once(signal ?? new AbortController().signal, "abort");
    };
    tryLock("job", job).catch(() => undefined);
  });
}

await describeWithServer("postgres", "a lease table of your own", () => {
  const KINDS = ["lease table", "quorum-lock"] as const;

  test.for(KINDS)("%s: a holder that is cut off", async (kind, { postgresServer, proxyTo, after }) => {
    const server = await postgresServer();
    const proxy = await proxyTo(server);
    const [first, second] = [hostOn(proxy, server.url, after), hostOn(server, server.url, after)];
    await second.pool.query(SCHEMA);
    const { signal } = await hold(first.locks[kind]);
    expect(await second.locks[kind]("job", () => undefined)).toBe(false);

    proxy.cut();
    let wasTold: boolean | undefined;
    await eventually("the next holder starts", () =>
      second.locks[kind]("job", () => (wasTold = signal?.aborted === true)),
    );
    expect(wasTold).toBe(kind === "quorum-lock");
  });

  test.for(KINDS)(
    "%s: a failover that loses a lock",
    async (kind, { postgresServer, copyOf, admin, after }) => {
      const primary = await postgresServer();
      const first = hostOn(primary, primary.url, after);
      await first.pool.query(SCHEMA);
      await first.locks[kind]("job", () => undefined);
      const standby = await copyOf(primary);
      await eventually("the first host is back", () =>
        first.locks[kind]("other", () => undefined).catch(() => false),
      );

      const old = await hold(first.locks[kind]);
      await primary.kill();
      await (await admin(standby)).query("SELECT pg_promote()");

      const second = hostOn(standby, standby.url, after);
      let seen: unknown;
      const job: Job = (token) =>
        (seen = { wasTold: old.signal?.aborted === true, isHigher: token > old.token });
      await eventually("the next holder starts", () => second.locks[kind]("job", job).catch(() => false));
      expect(seen).toEqual({ wasTold: kind === "quorum-lock", isHigher: kind === "quorum-lock" });
    },
  );

  test("a second host that starts a cron job late", async ({ postgresServer, after }) => {
    const server = await postgresServer();
    const hosts = [hostOn(server, server.url, after), hostOn(server, server.url, after)];
    await hosts[0]?.pool.query(SCHEMA);
    const runs = { table: 0, ours: 0 };

    for (const { locks, locker } of hosts) {
      await locks["lease table"]("job", () => runs.table++);
      await locker.tryWithLock("job", { minHoldMs: 600_000 }, () => runs.ours++);
    }
    expect(runs).toEqual({ table: 2, ours: 1 });
  });
});
