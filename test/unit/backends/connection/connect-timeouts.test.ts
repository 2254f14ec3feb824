/** Every way of setting a connect timeout reaches the connection, and a dial knows what it is waiting for. */
import { createServer, Socket, type AddressInfo } from "node:net";
import { Redis } from "ioredis";
import { MongoClient } from "mongodb";
import mysql2 from "mysql2";
import pg from "pg";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "redis";
import { NO_TLS_THERE } from "../../../../src/core/errors/remedies.js";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { mysql } from "../../../../src/backends/mysql.js";
import { postgres } from "../../../../src/backends/postgres.js";
import { redis } from "../../../../src/backends/redis.js";
import { KeptConnection } from "../../../../src/backends/connection/kept-connection.js";
import { loadConfig } from "../../../../src/config/index.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { Sockets } from "../../../../src/backends/connection/sockets.js";
import { ANY_DEPLOYMENT } from "../../core/locker/stage.js";

const silent = createServer((socket) => socket.on("error", () => undefined).resume());
await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
afterAll(() => void silent.close());
const { port } = silent.address() as AddressInfo;
const at = (url: string): string => url.replace("HOST", `127.0.0.1:${port}`);

async function expectTimeout(backend: Backend | undefined, ms: number): Promise<void> {
  const dial = vi.spyOn(KeptConnection.prototype, "connect");
  const store = backend?.open(ANY_DEPLOYMENT);
  store?.connectivity?.connect();
  const kept = dial.mock.contexts[0] as KeptConnection<unknown>;
  dial.mockRestore();
  expect(kept.connectTimeoutMs).toBe(ms);
  await store?.close();
}

test.for([
  "postgres://HOST/db?connect_timeout=25",
  "jdbc:postgresql://HOST/db?connectTimeout=25",
  "postgres://HOST/db?connectionTimeoutMillis=25000",
  "mysql://HOST/db?connectTimeout=25000",
  "mysql://HOST/db?connect_timeout=25",
  "redis://HOST?connectTimeout=25000",
  "redis://HOST?socket_connect_timeout=25",
  "mongodb://HOST/?connectTimeoutMS=25000",
  "mongodb://HOST/?serverSelectionTimeoutMS=25000",
  "etcd://HOST?dialTimeout=25000",
  "memcached://HOST?conntimeout=25",
  "zookeeper://HOST?sessionTimeout=25000",
])("%s allows 25 seconds, and ten without the parameter", async (url) => {
  for (const [given, ms] of [
    [url, 25_000],
    [url.replace(/\?.*/, ""), 10_000],
  ] as const) {
    const config = await loadConfig({ file: false, env: {}, backends: [at(given)] });
    await expectTimeout(config.options.backends[0], ms);
    await config.close();
  }
});

test.for<[string, () => Backend]>([
  [
    "pg: connect_timeout",
    () => postgres(new pg.Pool({ connectionString: at("postgres://HOST/db?connect_timeout=25") })),
  ],
  ["pg: a Client", () => postgres(new pg.Client({ port, connectionTimeoutMillis: 25_000 }))],
  ["pg: PGCONNECT_TIMEOUT", () => (vi.stubEnv("PGCONNECT_TIMEOUT", "25"), postgres(new pg.Pool({ port })))],
  ["mysql2: a URL", () => mysql(mysql2.createPool(at("mysql://HOST/db?connectTimeout=25000")))],
  ["ioredis: a URL", () => redis(new Redis(at("redis://HOST?connectTimeout=25000"), { lazyConnect: true }))],
  [
    "mongodb: server selection",
    () => mongodb(new MongoClient(at("mongodb://HOST"), { serverSelectionTimeoutMS: 25_000 })),
  ],
])("%s", async ([, make]) => {
  await expectTimeout(make(), 25_000);
  vi.unstubAllEnvs();
});

test("a dial that is stuck at the TLS handshake suggests that the port has no TLS", async () => {
  const store = redis(new Redis(at("rediss://HOST"), { lazyConnect: true })).open(ANY_DEPLOYMENT);
  onTestFinished(() => store.close());
  store.connectivity?.connect();
  await expect
    .poll(() => store.connectivity?.state(), { interval: 5, timeout: 9_000 })
    .toMatchObject({ waitingFor: "the TLS handshake", remedy: `perhaps ${NO_TLS_THERE}` });
});

test.for<[number, () => Backend]>([
  [6379, () => redis(createClient({ socket: { tls: true } }))],
  [26_379, () => redis(new Redis({ sentinels: [{}], name: "main", lazyConnect: true }))],
])("a Redis client without a port dials %i", async ([expected, make]) => {
  const open = vi.spyOn(Sockets.prototype, "open").mockReturnValue(new Socket());
  onTestFinished(() => open.mockRestore());
  await make().open(ANY_DEPLOYMENT).close();
  expect(open.mock.calls).toMatchObject([[{ port: expected }]]);
});
