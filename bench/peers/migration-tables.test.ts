/**
 * Runs both cells of the main rows in docs/locking/migration-guide.md, each on its own library, and compares
 * the outcomes.
 */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, test } from "vitest";
import { install, root, type Installed } from "../../test/docs/package/installed.js";
import { initServers } from "../../test/tools/init-servers.js";
import { describeWithServer } from "../../test/tools/servers/needs.js";
import { startRedis, type RunningRedis } from "../../test/tools/servers/redis-server.js";

const page = readFileSync(`${root}docs/locking/migration-guide.md`, "utf8");

/**
 * A row's section and left cell, the code around that cell, the code around the right cell, and what both
 * return.
 */
type Row = readonly [library: string, cell: string, theirs: string, ours: string, outcome: unknown];

const SEMAPHORE = [
  "return admitted(() => new Semaphore(client, key, 2, { CELL, acquireTimeout: 8_000 }).acquire())",
  "return admitted(() => locker.semaphore(key, { permits: 2 }).acquire({ CELL, waitMs: 8_000 }))",
] as const;
const EXTEND =
  "const lease = await locker.acquire(key, { ttlMs: 2_000, keepAlive: false }); await CELL; return isLockedAfter(2_500)";
const ACQUIRE = "await locker.CELL; return callback()";

const ROWS: readonly Row[] = [
  ["redlock", "using([key], 5_000, callback)", "return redlock.CELL", "return locker.CELL", "renewed"],
  ["redlock", "acquire([key], 5_000)", "await redlock.CELL; return callback()", ACQUIRE, "expired"],
  [
    "redlock",
    "lock.extend(5_000)",
    "const lock = await redlock.acquire([key], 2_000); await CELL; return isLockedAfter(2_500)",
    EXTEND,
    true,
  ],
  [
    "redlock",
    "lock.expiration",
    "const lock = await redlock.acquire([key], 5_000); return CELL > Date.now()",
    "const lease = await locker.acquire(key, { ttlMs: 5_000 }); return CELL > Date.now()",
    true,
  ],
  ["redlock 4", "lock(key, 5_000)", "await redlock4.CELL; return callback()", ACQUIRE, "expired"],
  [
    "redlock 4",
    "lock.extend(5_000)",
    "const lock = await redlock4.lock(key, 2_000); await CELL; return isLockedAfter(2_500)",
    EXTEND,
    true,
  ],
  [
    "redis-semaphore",
    "mutex.acquire()",
    "const mutex = new Mutex(client, key); return admitted(() => CELL)",
    "return admitted(() => locker.CELL)",
    1,
  ],
  ["redis-semaphore", "lockTimeout: 5_000", ...SEMAPHORE, 2],
  ["redis-semaphore", "lockTimeout: 5_000, refreshInterval: 0", ...SEMAPHORE, 3],
  ["redlock-universal", "lock.using(callback)", "return CELL", "return locker.CELL", "renewed"],
  [
    "redlock-universal",
    "lock.isLocked(key)",
    "return [await CELL, await lock.using(() => CELL)]",
    "return [await locker.CELL, await locker.withLock(key, () => locker.CELL)]",
    [false, true],
  ],
];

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

  test.for(ROWS)("%s: %s", async ([library, cell, theirs, ours, outcome], { expect }) => {
    const [, section = ""] = page.split(`### From ${library}\n`);
    const row = section.split("\n").find((line) => line.startsWith(`| \`${cell}\` `));
    const [, , , mapped = expect.fail("the table has no such row")] = row?.split("`") ?? [];

    const both = [theirs.replaceAll("CELL", cell), ours.replaceAll("CELL", mapped)];
    expect(await Promise.all(both.map(run))).toEqual([outcome, outcome]);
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
