/** The main calls of other lock libraries behave like the equivalents that the migration guide gives. */
import { randomUUID } from "node:crypto";
import { afterAll, beforeAll, test } from "vitest";
import { install, type Installed } from "../../test/package/installed.js";
import { initServers } from "../../test/support/init-servers.js";
import { describeWithServer } from "../../test/support/servers/needs.js";
import { startRedis, type RunningRedis } from "../../test/support/servers/redis-server.js";

/** A call of another library, our equivalent, and what both return. */
type Row = readonly [name: string, theirs: string, ours: string, outcome: unknown];

const ACQUIRE = "await locker.acquire(key, { ttlMs: 5_000, keepAlive: false }); return callback()";
const EXTEND = `const lease = await locker.acquire(key, { ttlMs: 2_000, keepAlive: false });
  await lease.extend({ ttlMs: 5_000 });
  return isLockedAfter(2_500)`;

const ROWS: readonly Row[] = [
  [
    "redlock: using",
    "return redlock.using([key], 5_000, callback)",
    "return locker.withLock(key, { ttlMs: 5_000 }, (lease) => callback(lease.signal))",
    "renewed",
  ],
  ["redlock: acquire", "await redlock.acquire([key], 5_000); return callback()", ACQUIRE, "expired"],
  [
    "redlock: extend",
    "await (await redlock.acquire([key], 2_000)).extend(5_000); return isLockedAfter(2_500)",
    EXTEND,
    true,
  ],
  [
    "redlock: expiration",
    "return (await redlock.acquire([key], 5_000)).expiration > Date.now()",
    "return (await locker.acquire(key, { ttlMs: 5_000 })).remainingMs > 0",
    true,
  ],
  ["redlock 4: lock", "await redlock4.lock(key, 5_000); return callback()", ACQUIRE, "expired"],
  [
    "redlock 4: extend",
    "await (await redlock4.lock(key, 2_000)).extend(5_000); return isLockedAfter(2_500)",
    EXTEND,
    true,
  ],
  [
    "redis-semaphore: acquire",
    "return admitted(() => new Mutex(client, key).acquire())",
    "return admitted(() => locker.acquire(key, { waitMs: 10_000 }))",
    1,
  ],
  ["redis-semaphore: lockTimeout", ...semaphores("lockTimeout: 5_000", "ttlMs: 5_000"), 2],
  [
    "redis-semaphore: refreshInterval",
    ...semaphores("lockTimeout: 5_000, refreshInterval: 0", "ttlMs: 5_000, keepAlive: false"),
    3,
  ],
  [
    "redlock-universal: using",
    "return lock.using(callback)",
    "return locker.withLock(key, (lease) => callback(lease.signal))",
    "renewed",
  ],
  [
    "redlock-universal: isLocked",
    "return [await lock.isLocked(key), await lock.using(() => lock.isLocked(key))]",
    "return [await locker.isLocked(key), await locker.withLock(key, () => locker.isLocked(key))]",
    [false, true],
  ],
];

function semaphores(theirs: string, ours: string): [string, string] {
  return [
    `return admitted(() => new Semaphore(client, key, 2, { ${theirs}, acquireTimeout: 8_000 }).acquire())`,
    `return admitted(() => locker.semaphore(key, { permits: 2 }).acquire({ ${ours}, waitMs: 8_000 }))`,
  ];
}

await describeWithServer("redis-7", "the migration tables", () => {
  let project: Installed;
  let server: RunningRedis;
  beforeAll(async () => {
    server = await startRedis();
    await initServers([server]);
    project = await install(["ioredis", "redlock", "redlock-4", "redis-semaphore", "redlock-universal"]);
  });
  afterAll(async () => {
    await server?.stop();
    await project?.remove();
  });

  async function run(code: string): Promise<unknown> {
    return JSON.parse(
      await project.run(process.execPath, ["--input-type=module", "--eval", program(code, server)]),
    );
  }

  test.for(ROWS)("%s", async ([, theirs, ours, outcome], { expect }) => {
    expect(await Promise.all([theirs, ours].map(run))).toEqual([outcome, outcome]);
  });
});

/**
 * Prints what `code` returns. These scenarios have to let time pass, because they compare what happens at a
 * TTL.
 */
function program(code: string, { url }: RunningRedis): string {
  return `import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { createLocker } from "quorum-lock";
import { redis } from "quorum-lock/redis";
import { Mutex, Semaphore } from "redis-semaphore";
import Redlock from "redlock";
import Redlock4 from "redlock-4";
import { createLock, IoredisAdapter } from "redlock-universal";

const key = "${randomUUID()}";
const client = new Redis("${url}");
const locker = createLocker({ backends: [redis(client)], ttlMs: 5_000 });
const redlock = new Redlock([client], { automaticExtensionThreshold: 3_000 });
const redlock4 = new Redlock4([client]);
const lock = createLock({ adapter: new IoredisAdapter(client), key, ttl: 5_000 });

async function isLockedAfter(ms) {
  await sleep(ms);
  return (await client.exists(key)) === 1 || locker.isLocked(key);
}

async function callback(signal) {
  signal?.throwIfAborted();
  if (!(await isLockedAfter(0))) return "never locked";
  return (await isLockedAfter(5_500)) ? "renewed" : "expired";
}

/** How many of three callers get in, if none of them releases. */
async function admitted(acquire) {
  const calls = await Promise.allSettled([acquire(), acquire(), acquire()]);
  return calls.filter(({ status }) => status === "fulfilled").length;
}

console.log(JSON.stringify(await (async () => { ${code} })()));
process.exit();`;
}
