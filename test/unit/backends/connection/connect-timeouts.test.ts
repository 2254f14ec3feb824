/** Every way of setting a connect timeout reaches the dialer, and a dial knows what it is waiting for. */
import { createServer, Socket, type AddressInfo } from "node:net";
import { createServer as createHttp2Server } from "node:http2";
import dns from "node:dns/promises";
import { Redis } from "ioredis";
import { MongoClient } from "mongodb";
import mysql2 from "mysql2";
import pg from "pg";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { Etcd3 } from "etcd3";
import { createClient } from "redis";
import { CHECK_DNS } from "../../../../src/core/errors/remedies.js";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { mysql } from "../../../../src/backends/mysql.js";
import { postgres } from "../../../../src/backends/postgres.js";
import { redis } from "../../../../src/backends/redis.js";
import { Dialer } from "../../../../src/backends/connection/dialer.js";
import { loadConfig } from "../../../../src/config/index.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { etcd } from "../../../../src/backends/etcd.js";
import { Sockets } from "../../../../src/backends/connection/sockets.js";
import { ANY_DEPLOYMENT } from "../../core/locker/stage.js";

const silent = createServer((socket) => socket.on("error", () => undefined).resume());
await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
afterAll(() => void silent.close());
const { port } = silent.address() as AddressInfo;
const at = (url: string): string => url.replace("HOST", `127.0.0.1:${port}`);

async function expectTimeout(backend: Backend | undefined, ms: number): Promise<void> {
  const dial = vi.spyOn(Dialer.prototype, "dial");
  const store = backend?.open(ANY_DEPLOYMENT);
  store?.connectivity?.connect();
  const dialer = dial.mock.contexts[0] as Dialer<unknown>;
  dial.mockRestore();
  expect(dialer.connectTimeoutMs).toBe(ms);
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

const http2 = createHttp2Server().on("stream", (stream) => stream.on("error", () => undefined));
await new Promise<void>((resolve) => http2.listen(0, "127.0.0.1", resolve));
afterAll(() => void http2.close());
const hosts = `http://127.0.0.1:${(http2.address() as AddressInfo).port}`;

test.for<[string, string, () => Backend]>([
  [
    "etcd",
    "the TLS handshake",
    () =>
      etcd(new Etcd3({ hosts: at("https://HOST"), grpcOptions: { "grpc.ssl_target_name_override": "a" } })),
  ],
  ["etcd", "the login", () => etcd(new Etcd3({ hosts, auth: { username: "a", password: "b" } }))],
  ["etcd", "the first query", () => etcd(new Etcd3({ hosts }))],
  ["node-redis", "the TLS handshake", () => redis(createClient({ url: at("rediss://HOST") }))],
])("a dial of %s can be stuck at %s", async ([, waitingFor, make]) => {
  const store = make().open(ANY_DEPLOYMENT);
  onTestFinished(() => store.close());
  store.connectivity?.connect();
  // Until the adapter has begun, every dial reports the login.
  await new Promise(setImmediate);
  await expect
    .poll(() => store.connectivity?.state(), { interval: 5, timeout: 9_000 })
    .toMatchObject({ waitingFor });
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

/** It offers TLS. */
const MYSQL_GREETING = `\x2f\0\0\0\x0a8\0\0\0\0\0saltsalt\0\0\x8a${"\0".repeat(16)}saltsaltsalt\0`;
const hang = vi.fn(() => new Promise<never>(() => undefined));
const pgWithTls = (host: string) =>
  postgres(new pg.Pool({ connectionString: `postgres://${host}`, ssl: true }));

test.for<[kind: string, step: string, make: (host: string) => Backend, greetingAndReplies?: string[]]>([
  ["postgres", "the TLS handshake", pgWithTls],
  ["postgres", "the TLS handshake", pgWithTls, ["", "S"]],
  ["mysql", "the login", (host) => mysql(mysql2.createPool(`mysql://${host}`)), [MYSQL_GREETING]],
  [
    "mysql",
    "the TLS handshake",
    (host) => mysql(mysql2.createPool(`mysql://${host}?ssl={}`)),
    [MYSQL_GREETING],
  ],
  ["mongodb", "the DNS lookup of db.a.example", () => mongodb(new MongoClient("mongodb+srv://db.a.example"))],
  [
    "mongodb",
    "the TCP connection to a:1",
    () => mongodb(new MongoClient("mongodb://a:1", { lookup: () => void hang() })),
  ],
  ["mongodb", "or the TLS handshake", (host) => mongodb(new MongoClient(`mongodb://${host}/?tls=true`))],
  ["mongodb", "the login", (host) => mongodb(new MongoClient(`mongodb://${host}/?replicaSet=rs0`))],
])('a dial to %s that is stuck says "%s"', async ([, step, make, script = [""]]) => {
  const server = createServer((socket) => {
    const texts = [...script];
    const goOn = (): unknown => (texts.length > 0 ? socket.write(texts.shift() ?? "", "latin1") : hang());
    socket.on("error", () => undefined).on("data", goOn);
    goOn();
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const store = make(`127.0.0.1:${(server.address() as AddressInfo).port}`).open(ANY_DEPLOYMENT);
  for (const method of ["resolve", "resolveSrv", "resolveTxt"] as const)
    vi.spyOn(dns, method).mockImplementation(hang);
  onTestFinished(async () => {
    vi.restoreAllMocks();
    server.close();
    await store.close();
  });

  hang.mockClear();
  store.connectivity?.connect();
  await vi.waitUntil(() => hang.mock.calls.length > 0, { interval: 5, timeout: 10_000 });

  expect(store.connectivity?.state()).toMatchObject({
    waitingFor: expect.stringContaining(step),
    remedy: step.includes("DNS") ? CHECK_DNS : undefined,
  });
});
