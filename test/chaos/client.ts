/**
 * One client process. It contends for locks with the built library, makes guarded writes while it holds one,
 * and records its history. It obeys lines on a socket and ends when the socket closes.
 */
import { openSync, writeSync } from "node:fs";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import pg from "pg";
import type * as PostgresGuard from "../../src/guard/postgres.js";
import type * as RedisGuard from "../../src/guard/redis.js";
import type * as QuorumLock from "../../src/index.js";
import type { Lease, Locker, LockerOptions } from "../../src/index.js";
import { seededRandom } from "../../src/testing/random.js";
import type { ClientOrders, ClientTask } from "./client-task.js";
import type { Line } from "./history.js";
import { kindOf } from "./kinds.js";
import { library } from "./library.js";
import { RECIPES, recipesOf, type Recipe } from "./recipes.js";

const WORKERS = 3;
const TICK_MS = 10;
const MIN_STALL_MS = 10;
const PLANTED_DELAY_MS = 300;
const MAX_LOOK_MS = 0.5;
const MAX_LOOKS = 20;

const task = JSON.parse(process.argv[2] ?? "{}") as ClientTask;
/** The membership changes in this phase. */
const isMoving = task.named !== undefined;
const trueWall = Date.now;
let wallOffsetMs = 0;
Date.now = () => trueWall() + wallOffsetMs;

const file = openSync(task.history, "a");
const random = seededRandom(task.seed);
let leases = 0;
let stopping = false;

function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

function record(line: Line): void {
  writeSync(file, `${JSON.stringify(line)}\n`);
}

function between(min: number, max: number): number {
  return min + random() * (max - min);
}

const orders = connect(task.control, "127.0.0.1");
orders.on("error", () => process.exit(1));
orders.on("close", () => process.exit(0));
let rest = "";
orders.on("data", (bytes) => {
  const lines = (rest + bytes.toString()).split("\n");
  rest = lines.pop() ?? "";
  for (const line of lines) obey(JSON.parse(line) as ClientOrders);
});

function obey(order: ClientOrders): void {
  if ("wallOffsetMs" in order) wallOffsetMs = order.wallOffsetMs;
  else if ("named" in order) void deploy(order.named);
  else stopping = true;
}

const { createLocker } = await library<typeof QuorumLock>("index.js");
const { checkPostgresToken } = await library<typeof PostgresGuard>("guard/postgres.js");
const { redisGuard } = await library<typeof RedisGuard>("guard/redis.js");
const append = "return redis.call('RPUSH', KEYS[1], ARGV[1])";

// A planted fault: each client contacts only one backend, and they don't all pick the same one.
const links =
  task.plant === "minority"
    ? [task.links[task.index % task.links.length] as (typeof task.links)[0]]
    : task.links;
const connected = await Promise.all(
  links.map(({ kind, port, name }) => kindOf(kind).connect({ port, name })),
);
const options: Omit<LockerOptions, "backends"> = {
  ...task.locker,
  ...(task.plant === "minority" ? { quorum: 1 } : {}),
  ...(task.plant === "restart-guard-off" ? { restartGuard: "off" as const } : {}),
};
/** Leases in use, by key and token: events of the locker know no other name. */
const inUse = new Map<string, { readonly name: string; readonly lease: Lease }>();
/** The work in progress under the current locker. */
const working = new Set<Promise<unknown>>();
let locker = openLocker(task.named ?? links.length);

function openLocker(named: number): Locker {
  const backends = connected.slice(0, named).map(({ backend }) => backend);
  const opened = createLocker({ ...options, backends });
  opened.on("extended", ({ key, token }) => {
    const extended = inUse.get(`${key} ${token}`);
    if (extended === undefined) return;
    record({ kind: "extended", lease: extended.name, ...validityOf(extended.lease) });
  });
  return opened;
}

/** Switches to a new locker that knows nothing about the old one, as after an application rollout. */
async function deploy(named: number): Promise<void> {
  const old = locker;
  locker = openLocker(named);
  await Promise.allSettled(working);
  await old.close();
  orders.write("deployed\n");
}

const guardClient = new Redis({ host: "127.0.0.1", port: task.resources.redisPort, maxRetriesPerRequest: 1 });
guardClient.on("error", () => undefined);

/**
 * A planted fault. The delay is counted in ticks, so that stalls add to it rather than excuse it.
 * Delaying the locker's timer would not do, because leases share that timer and restart it for one another.
 */
async function callLate(listener: () => void): Promise<void> {
  for (let ms = 0; ms < PLANTED_DELAY_MS; ms += TICK_MS) await sleep(TICK_MS);
  if (!stopping) listener();
}

/**
 * The process may lose the processor between two readings of a clock; then it reads again. The result is
 * never later than the true end, unless the lease has already ended. In that case both times are equal.
 */
function validityOf(lease: Lease): { readonly atMs: number; readonly validUntilMs: number } {
  for (let tries = 1; ; tries++) {
    const atMs = nowMs();
    const validUntilMs = atMs + lease.remainingMs;
    if (nowMs() - atMs < MAX_LOOK_MS || tries === MAX_LOOKS) return { atMs, validUntilMs };
  }
}

let tickedMs = nowMs();
setInterval(() => {
  const atMs = nowMs();
  // A stall starts when the tick is due. Otherwise, on a busy machine, stalls would cover the whole run.
  const dueMs = tickedMs + TICK_MS;
  if (atMs - dueMs > MIN_STALL_MS) record({ kind: "stall", fromMs: dueMs, atMs });
  tickedMs = atMs;
}, TICK_MS).unref();

orders.write("ready\n");
await Promise.all([...Array.from({ length: WORKERS }, () => work()), ...(isMoving ? [] : [useRecipes()])]);
await Promise.race([locker.close(), sleep(2_000)]);
for (const each of connected) each.close();
guardClient.disconnect();
orders.write("done\n");
orders.end();

async function work(): Promise<void> {
  const database = openDatabase();
  while (!stopping) {
    await awaited(hold(database, task.keys[Math.floor(random() * task.keys.length)] ?? ""));
    await sleep(between(0, task.idleMs));
  }
  await database.end();
}

async function awaited(work: Promise<unknown>): Promise<void> {
  working.add(work);
  await work.finally(() => working.delete(work));
}

/** One after the other, in any order. */
async function useRecipes(): Promise<void> {
  const recipes = recipesOf({
    locker: () => locker,
    keys: task.keys,
    waitMs: task.waitMs,
    nowMs,
    record,
    nextName: (recipe) => `${task.name}/${recipe}/${++leases}`,
    draw: (count) => Math.floor(random() * count),
    work: () => sleep(between(0, task.holdMs)),
  });
  while (!stopping) {
    const recipe = RECIPES[Math.floor(random() * RECIPES.length)] as Recipe;
    await awaited(
      recipes[recipe]().catch((error: unknown) =>
        record({ kind: "refused", atMs: nowMs(), lease: "recipe", code: codeOf(error) }),
      ),
    );
    await sleep(between(0, task.idleMs));
  }
}

async function hold(database: Database, key: string): Promise<void> {
  const name = `${task.name}/${++leases}`;
  const ttlMs = Math.round(between(task.ttlMs.min, task.ttlMs.max));
  const keepAlive = random() < 0.5;
  record({ kind: "attempt", atMs: nowMs(), lease: name, key });
  let lease: Lease;
  try {
    lease = await locker.acquire(key, { ttlMs, waitMs: task.waitMs, keepAlive });
  } catch (error) {
    record({ kind: "refused", atMs: nowMs(), lease: name, code: codeOf(error) });
    return;
  }
  record({ kind: "acquired", lease: name, token: `${lease.token}`, ...validityOf(lease) });
  inUse.set(`${key} ${lease.token}`, { name, lease });
  const lost = new Promise<void>((resolve) => {
    const onAbort = (): void => {
      record({ kind: "signal", atMs: nowMs(), lease: name, reason: reasonOf(lease.signal.reason) });
      resolve();
    };
    const listener = task.plant === "late-signal" ? () => void callLate(onAbort) : onAbort;
    if (lease.signal.aborted) listener();
    else lease.signal.addEventListener("abort", listener, { once: true });
  });
  const careless = random();
  for (let writes = 1 + Math.floor(random() * 3); writes > 0; writes--) {
    // The lease is not checked, so that guards have stale writes to refuse.
    await write(database, { lease, name });
    await sleep(between(0, task.holdMs));
  }
  if (careless < 0.08 && !keepAlive) {
    await Promise.race([lost, sleep(ttlMs)]);
    await sleep(between(0, 300));
    await write(database, { lease, name });
    inUse.delete(`${key} ${lease.token}`);
    return;
  }
  record({ kind: "releasing", atMs: nowMs(), lease: name });
  inUse.delete(`${key} ${lease.token}`);
  await lease.release();
}

async function write(
  database: Database,
  of: { readonly lease: Lease; readonly name: string },
): Promise<void> {
  await Promise.all([
    recordWrite("postgres", of, () => database.write(of.lease)),
    recordWrite("redis", of, async () => {
      const key = `${of.lease.key}:log`;
      if (task.plant === "deaf-guard") await guardClient.rpush(key, `${of.lease.token}`);
      else await redisGuard(guardClient).eval(of.lease, append, { keys: [key], args: [`${of.lease.token}`] });
    }),
  ]);
}

async function recordWrite(
  resource: string,
  of: { readonly name: string },
  run: () => Promise<void>,
): Promise<void> {
  const atMs = nowMs();
  const at = (): { atMs: number; answeredMs: number } => ({ atMs, answeredMs: nowMs() });
  try {
    await run();
    record({ kind: "write", ...at(), lease: of.name, resource, outcome: "accepted" });
  } catch (error) {
    const why = codeOf(error);
    const outcome = why === "STALE_TOKEN" ? "stale" : "failed";
    record({ kind: "write", ...at(), lease: of.name, resource, outcome, why });
  }
}

interface Database {
  write(lease: Lease): Promise<void>;
  end(): Promise<void>;
}

/**
 * One connection, replaced after every failure: the server closes it when a client was stopped in a
 * transaction.
 */
function openDatabase(): Database {
  let client: pg.Client | undefined;
  async function connection(): Promise<pg.Client> {
    if (client !== undefined) return client;
    const fresh = new pg.Client({ connectionString: task.resources.postgresUrl });
    fresh.on("error", () => {
      if (client === fresh) client = undefined;
    });
    await fresh.connect();
    await fresh.query(
      "SET statement_timeout = 3000; SET lock_timeout = 2000; SET idle_in_transaction_session_timeout = 1000",
    );
    client = fresh;
    return fresh;
  }
  return {
    async write(lease) {
      const on = await connection();
      try {
        await on.query("BEGIN");
        if (task.plant !== "deaf-guard") await checkPostgresToken(on, lease);
        await on.query("INSERT INTO writes (key, token) VALUES ($1, $2)", [lease.key, `${lease.token}`]);
        await on.query("COMMIT");
      } catch (error) {
        client = undefined;
        await on.end().catch(() => undefined);
        throw error;
      }
    },
    async end() {
      await client?.end().catch(() => undefined);
    },
  };
}

function codeOf(error: unknown): string {
  return typeof error === "object" && error !== null && "code" in error ? String(error.code) : String(error);
}

function reasonOf(error: unknown): string {
  return typeof error === "object" && error !== null && "reason" in error ? String(error.reason) : "unknown";
}
