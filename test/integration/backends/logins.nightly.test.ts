/** Each way to log in with a client certificate. The certificates are for locks.internal. */
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Etcd3 } from "etcd3";
import { Redis } from "ioredis";
import { MongoClient, type MongoClientOptions } from "mongodb";
import mysql2 from "mysql2/promise";
import pg from "pg";
import { createClient } from "redis";
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { etcd } from "../../../src/backends/etcd.js";
import { mongodb } from "../../../src/backends/mongodb.js";
import { mysql } from "../../../src/backends/mysql.js";
import { postgres } from "../../../src/backends/postgres.js";
import { redis } from "../../../src/backends/redis.js";
import { loadConfig } from "../../../src/config/index.js";
import { createLocker, type Backend } from "../../../src/index.js";
import { test } from "../../support/kit.js";
import { certificate, requirePostgresTls, startTlsProxy } from "../../support/servers/certificates.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { respCall } from "../../support/servers/resp-call.js";
import { startServer, type RunningServer } from "../../support/servers/start-server.js";
import type { After } from "./every/store.js";

const FILES = { ca: certificate("ca.pem"), cert: certificate("client.pem"), key: certificate("client.key") };
const servername = "locks.internal";
const host = "127.0.0.1";

/** A new object each time, because pg changes it. */
const pems = () => ({
  ca: readFileSync(FILES.ca),
  cert: readFileSync(FILES.cert),
  key: readFileSync(FILES.key),
});
const tlsQuery = ({ ca, cert, key }: typeof FILES): string =>
  `tls.ca=${ca}&tls.cert=${cert}&tls.key=${key}&tls.servername=${servername}`;

type Backends = Readonly<Record<string, string | Backend>>;

async function opened(backend: string | Backend, after: After): Promise<Backend> {
  if (typeof backend !== "string") return backend;
  const config = await loadConfig({ file: false, env: {}, backends: [backend] });
  after(() => config.close());
  return config.options.backends[0] as Backend;
}

/** A server that requires a client certificate. */
interface Secured {
  /** It ends with "?" or "&". */
  readonly url: string;
  /** Other ways to log in. */
  readonly others: Backends;
  /** A URL that names these files in the driver's own spelling. */
  readonly driverUrl?: (files: typeof FILES) => string;
}

async function started(name: ServerName, after: After, args?: readonly string[]): Promise<RunningServer> {
  const server = await startServer(name, args && { args });
  after(() => server.stop());
  return server;
}

async function behindTls(server: RunningServer, after: After): Promise<number> {
  const proxy = await startTlsProxy(server.port);
  after(() => proxy.stop());
  return proxy.port;
}

const SECURED: Partial<Record<ServerName, (after: After, folder: string) => Promise<Secured>>> = {
  async "redis-7"(after) {
    const server = await started("redis-7", after);
    await respCall(
      { port: server.port, timeoutMs: 5_000 },
      "ACL SETUSER app on nopass ~* &* +@all".split(" "),
    );
    const port = await behindTls(server, after);
    const tls = { ...pems(), servername };
    const durable = { durable: true };
    return {
      url: `rediss://${host}:${port}?durable=true&`,
      others: {
        ioredis: redis(new Redis({ host, port, tls, lazyConnect: true }), durable),
        "node-redis": redis(
          createClient({ username: "app", socket: { host, port, tls: true, ...tls } }),
          durable,
        ),
      },
    };
  },

  async postgres(after) {
    const server = await started("postgres", after);
    await requirePostgresTls(server, { needsClientCertificate: true });
    const where = { host, port: server.port, user: "postgres", database: "postgres" };
    const ssl = () => ({ ...pems(), rejectUnauthorized: false });
    const driverUrl: Secured["driverUrl"] = ({ ca, cert, key }) =>
      `${server.url}?uselibpqcompat=true&sslmode=verify-ca&sslrootcert=${ca}&sslcert=${cert}&sslkey=${key}`;
    pg.defaults.ssl = ssl();
    after(() => void (pg.defaults.ssl = false));
    return {
      url: `${server.url}?`,
      driverUrl,
      others: {
        pool: postgres(new pg.Pool({ ...where, ssl: ssl() })),
        client: postgres(new pg.Client({ ...where, ssl: ssl() })),
        connectionString: postgres(new pg.Pool({ connectionString: driverUrl(FILES) })),
        "pg.defaults": postgres(new pg.Pool({ connectionString: server.url })),
      },
    };
  },

  async mariadb(after) {
    const files = [`--ssl-cert=${certificate("server.pem")}`, `--ssl-key=${certificate("server.key")}`];
    const { port, url } = await started("mariadb", after, [`--ssl-ca=${FILES.ca}`, ...files]);
    const admin = await mysql2.createConnection(url.replace("mariadb:", "mysql:"));
    await admin.query("CREATE USER app IDENTIFIED BY 'secret' REQUIRE X509");
    await admin.query("GRANT ALL ON test.* TO app");
    await admin.end();
    const where = { host, port, user: "app", database: "test" };
    const passwordSha1 = Buffer.from(await crypto.subtle.digest("SHA-1", Buffer.from("secret")));
    const connection = await mysql2.createConnection({ ...where, password: "secret", ssl: pems() });
    after(() => connection.destroy());
    return {
      url: `mysql://app:secret@${host}:${port}/test?`,
      others: {
        pool: mysql(mysql2.createPool({ ...where, password: "secret", ssl: pems() })),
        connection: mysql(connection),
        passwordSha1: mysql(
          mysql2.createPool({ ...where, passwordSha1: passwordSha1 as never, ssl: pems() }),
        ),
      },
    };
  },

  async "mongodb-8"(after, folder) {
    const joined = (name: string, ...paths: readonly string[]): string => {
      writeFileSync(join(folder, name), Buffer.concat(paths.map((path) => readFileSync(path))));
      return join(folder, name);
    };
    const own = joined("mongod.pem", certificate("server.pem"), certificate("server.key"));
    const args = ["--auth", "--tlsMode", "allowTLS", "--tlsCAFile", FILES.ca, "--tlsCertificateKeyFile", own];
    const { url } = await started("mongodb-8", after, args);
    await using first = new MongoClient(url);
    await first.db("admin").command({ createUser: "app", pwd: "secret", roles: ["root"] });
    const auth = { username: "app", password: "secret" };
    await using admin = new MongoClient(url, { auth });
    await admin.db("$external").command({ createUser: "CN=client", roles: [{ role: "root", db: "admin" }] });

    const files = { tlsCAFile: FILES.ca, tlsCertificateKeyFile: joined("both.pem", FILES.cert, FILES.key) };
    const over = (options: MongoClientOptions): Backend =>
      mongodb(new MongoClient(url, { tls: true, ...options }));
    const withLogin = url.replace("//", "//app:secret@");
    return {
      url: `${withLogin}/?`,
      driverUrl: ({ ca }) =>
        `${withLogin}/?servername=${servername}&${new URLSearchParams({ ...files, tlsCAFile: ca }).toString()}`,
      others: {
        servername: over({ auth, ...pems(), servername }),
        tlsAllowInvalidHostnames: over({ auth, ...files, tlsAllowInvalidHostnames: true }),
        tlsInsecure: over({ auth, ...files, tlsInsecure: true }),
        x509: over({ authMechanism: "MONGODB-X509", ...files, servername }),
      },
    };
  },

  async "etcd-3.5"(after) {
    const port = await behindTls(await started("etcd-3.5", after), after);
    const { ca, cert, key } = pems();
    const client = new Etcd3({
      hosts: `https://${host}:${port}`,
      credentials: { rootCertificate: ca, certChain: cert, privateKey: key },
      grpcOptions: { "grpc.ssl_target_name_override": servername },
    });
    after(() => client.close());
    return { url: `etcds://${host}:${port}?`, others: { etcd3: etcd(client) } };
  },

  async consul(after) {
    return {
      url: `consuls://${host}:${await behindTls(await started("consul", after), after)}?`,
      others: {},
    };
  },
};

function temporaryFolder(after: After): string {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-certificates-"));
  after(() => rmSync(folder, { recursive: true }));
  return folder;
}

for (const [name, secure] of Object.entries(SECURED)) {
  await describeWithServer(name as ServerName, "with a client certificate", () => {
    test("every way to log in gets a lock", async ({ after }) => {
      const { url, driverUrl, others } = await secure(after, temporaryFolder(after));
      const backends = {
        url: url + tlsQuery(FILES),
        ...(driverUrl && { driverUrl: driverUrl(FILES) }),
        ...others,
      };
      for (const [way, backend] of Object.entries(backends)) {
        await using locker = createLocker({ backends: [await opened(backend, after)] });
        expect(await locker.withLock(way, { waitMs: 20_000 }, () => "locked"), way).toBe("locked");
      }
    });

    test("a new connection uses the files as they are now", async ({ after }) => {
      const folder = temporaryFolder(after);
      const { url, driverUrl } = await secure(after, folder);
      const files = { ca: join(folder, "ca"), cert: join(folder, "cert"), key: join(folder, "key") };

      for (const each of [url + tlsQuery(files), ...(driverUrl ? [driverUrl(files)] : [])]) {
        for (const path of Object.values(files)) copyFileSync(certificate("expired.pem"), path);
        await using locker = createLocker({ backends: [await opened(each, after)] });
        await expect(locker.withLock("job", { waitMs: 0 }, () => undefined)).rejects.toThrow(/certificate/);

        for (const file of ["ca", "cert", "key"] as const) copyFileSync(FILES[file], files[file]);
        expect(await locker.withLock("job", { waitMs: 20_000 }, () => "locked")).toBe("locked");
      }
    });
  });
}
