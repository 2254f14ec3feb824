/** Compiled only: `tsc -p tsconfig.json` fails where a call gets another type than its arguments lead to. */
import type { ClientSession, Collection } from "mongodb";
import type * as mysql from "mysql2/promise";
import type pg from "pg";
import type { RedisClusterType, RedisSentinelType } from "redis";
import {
  clockIn,
  withTimeout,
  type Bound,
  type LockRecord,
  type parseRecord,
  type Read,
  type Store,
  type unanswered,
} from "../../../src/adapter.js";
import { redis } from "../../../src/backends/redis.js";
import { loadConfig, openLocker } from "../../../src/config/index.js";
import { mongodbGuard } from "../../../src/guard/mongodb.js";
import { mysqlGuard, type MysqlGuard, type MysqlTransaction } from "../../../src/guard/mysql.js";
import {
  checkPostgresToken,
  postgresGuard,
  type PostgresGuard,
  type PostgresTransaction,
} from "../../../src/guard/postgres.js";
import {
  createLocker,
  QuorumLockError,
  type Backend,
  type ErrorCode,
  type Lease,
  type LeaseLostError,
  type Locker,
  type MultiLease,
} from "../../../src/index.js";

/** Compiles only when both are the same type. */
// oxlint-disable typescript/no-unnecessary-type-parameters -- this is how types are compared
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
function same<A, B>(_yes: Same<A, B>): void {
  // For the compiler.
}
const some = <T>(): T => undefined as T;

export async function severalKeys(locker: Locker): Promise<void> {
  same<MultiLease, Awaited<ReturnType<typeof acquire>>>(true);
  const acquire = () => locker.acquire(["a", "b"] as const);
  const answer = await locker.tryAcquire(["a", "b"]);
  if (answer) same<typeof answer, MultiLease>(true);
  const token = await locker.withLock(["a"], { reentrant: true }, (lease) => lease.tokens.get("a"));
  same<typeof token, number | undefined>(true);
  // @ts-expect-error -- each key has its own
  await locker.withLock(["a"], (lease) => lease.token);
}

export async function keyOrKeys(locker: Locker, keys: string | string[]): Promise<void> {
  const leases = [
    await locker.acquire(keys),
    await locker.tryAcquire(keys, { ttlMs: 5, keepAlive: false }),
    await locker.withLock(keys, (lease) => lease),
    await locker.withLock(keys, { waitMs: 5 }, (lease) => lease),
    (await locker.tryWithLock(keys, (lease) => lease))?.result,
    (await locker.tryWithLock(keys, { ttlMs: 5 }, (lease) => lease))?.result,
  ];
  same<(typeof leases)[number], Lease | MultiLease | undefined>(true);
  await locker.withLock(keys, (lease) => checkPostgresToken(some(), lease));
  // @ts-expect-error -- it may be a lease on several keys
  await locker.withLock(keys, (lease) => lease.token);
}

export async function guards(lease: Lease, both: MultiLease, session: ClientSession): Promise<void> {
  const postgres = postgresGuard(some<pg.Pool>()) satisfies PostgresGuard;
  (await postgres.query<{ id: number }>(lease, "SELECT")) satisfies pg.QueryResult<{ id: number }>;
  await postgres.transaction(both, (tx) => tx satisfies PostgresTransaction & Pick<pg.Pool, "query">);
  // @ts-expect-error -- each query commits by itself
  await postgres.query(both, "UPDATE");

  const maria = mysqlGuard(some<mysql.Pool>()) satisfies MysqlGuard;
  const [rows] = await maria.execute<mysql.RowDataPacket[]>(lease, "SELECT ?", [1]);
  same<typeof rows, mysql.RowDataPacket[]>(true);
  await maria.transaction(both, (tx) => tx satisfies MysqlTransaction & Pick<mysql.Pool, "query">);

  const accounts = mongodbGuard(some<Collection<{ balance: number }>>());
  (await accounts.findOne(both, {}, { lockKey: "a", session }))?.document.balance satisfies
    | number
    | undefined;
  // @ts-expect-error -- it needs a transaction
  await accounts.findOne(both, {}, { lockKey: "a" });
}

export async function backendProperties(url: string, password: string | undefined): Promise<void> {
  await openLocker({
    backends: [url, { url, password, database: 3, tls: { ca: "ca.pem" } }, { url, tls: true }],
  });
  // @ts-expect-error -- a flag
  await openLocker({ backends: [{ url, durable: 42 }] });
  // @ts-expect-error -- text
  await openLocker({ backends: [{ url, prefix: true }] });
  // @ts-expect-error -- misspelled
  await openLocker({ backends: [{ url, pasword: password }] });
  // @ts-expect-error -- misspelled
  await loadConfig({ backends: [{ url, tls: { ca: "ca.pem", serverName: "redis" } }] });
}

export async function refusals(locker: Locker): Promise<void> {
  const got = await locker.tryAcquire("key", { ttlMs: 5, keepAlive: false });
  same<typeof got, Lease | undefined>(true);
  if (got) {
    same<typeof got, Lease>(true);
    // @ts-expect-error -- the owner is the right to release, and nobody's business
    void got.owner;
  } else same<typeof got, undefined>(true);
  // @ts-expect-error -- tryAcquire does not wait
  await locker.tryAcquire("key", { waitMs: 5 });
}

export async function callbacks(locker: Locker): Promise<void> {
  const promised = await locker.withLock("key", async () => Promise.resolve(5));
  same<typeof promised, number>(true);
  const either = await locker.withLock("key", (lease) => (lease.remainingMs > 5 ? "much" : undefined));
  same<typeof either, "much" | undefined>(true);
  const withOptions = await locker.withLock("key", { ttlMs: 5 }, async ({ token }) => ({ token }));
  same<typeof withOptions, { token: number }>(true);
}

export function events(locker: Locker): void {
  locker.on("lost", ({ reason }) => same<typeof reason, "expired" | "revoked" | "closed">(true));
  // @ts-expect-error -- no such field
  locker.on("lost", ({ votes }) => void votes);
}

export function errors(error: unknown): void {
  if (!(error instanceof QuorumLockError)) return;
  same<typeof error.code, ErrorCode>(true);
  same<LeaseLostError["code"], "LEASE_LOST">(true);
}

export function clients(): void {
  // @ts-expect-error -- a Cluster of node-redis takes other parameters
  redis(some<RedisClusterType>());
  // @ts-expect-error -- and so does a Sentinel
  redis(some<RedisSentinelType>());
  // @ts-expect-error -- too few methods
  createLocker({ backends: [], logger: { info: () => undefined } });
}

export function ownAdapters(backend: Backend): void {
  interface Revision {
    readonly revision: bigint;
  }
  const store = some<Store<Revision>>();
  createLocker({ backends: [{ ...backend, open: () => store }] });
  same<NonNullable<Read<Revision>["metadata"]>["version"], Revision>(true);
  same<ReturnType<typeof parseRecord>, LockRecord>(true);
  const clock = withTimeout(some<Bound>(), async () => clockIn("a", "Tue, 22 Dec 2026 07:00:00 GMT"));
  same<Awaited<typeof clock>["atMostMs"], number>(true);
  same<ReturnType<typeof unanswered>["effect"], "none" | "unknown">(true);
  // @ts-expect-error -- a store without swapMetadata is none
  createLocker({ backends: [{ ...backend, open: () => some<Omit<Store<Revision>, "swapMetadata">>() }] });
}
