/**
 * Common mistakes and failures: the last line names the cause and the fix, and following it gets the lock.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect, createServer as createTcpServer, type AddressInfo, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer as createTlsServer, type Server as TlsServer } from "node:tls";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { initServers } from "../../support/init-servers.js";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithServers } from "../../support/servers/needs.js";
import { respCall } from "../../support/servers/redis-server.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import type { RunningCli } from "./running-cli.js";
import { askMysql, askPostgres, test, type Servers } from "./with-servers.js";

interface Trouble {
  /** The address that is used, if it is not that of the server. */
  readonly url?: string;
  /** Follows the advice. */
  readonly fix?: () => unknown;
  /** The address that the advice leads to. Default: the server's, or the same address after a `fix`. */
  readonly correct?: string;
}

interface Mistake {
  readonly name: string;
  readonly args?: readonly string[];
  readonly make: (
    server: RunningServer,
    started: Servers["started"],
    folder: string,
  ) => Promise<Trouble> | Trouble;
  readonly says: RegExp;
  /** The exit codes of `run` and of `check`. Default: 69 and 1. */
  readonly codes?: readonly [run: number, check: number];
}

const pem = (name: string): string =>
  fileURLToPath(new URL(`../../support/servers/certificates/${name}`, import.meta.url));

/** Resolves to the port. The server doesn't keep the process alive. */
async function listening(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  server.unref();
  return (server.address() as AddressInfo).port;
}

/** `both`: its key and its certificate. */
function tlsBefore(port: number, both: Buffer): TlsServer {
  return createTlsServer({ key: both, cert: both }, (socket) => {
    const onward = connect(port, "127.0.0.1");
    for (const end of [socket, onward]) end.on("error", () => void (socket.destroy(), onward.destroy()));
    socket.pipe(onward).pipe(socket);
  });
}

const redisCall = ({ port }: RunningServer, ...words: readonly string[]): Promise<unknown> =>
  respCall({ port, timeoutMs: 5_000 }, words);

const ON_REDIS: readonly Mistake[] = [
  {
    name: "a wrong port",
    make: async ({ url, port }) => ({ url: url.replace(String(port), String(await freePort())) }),
    says: /ECONNREFUSED.*\. Check that the server is running and reachable, and not overloaded$/,
  },
  {
    name: "the port of a web server",
    make: async () => {
      const web = createServer((_, response) => response.end());
      return { url: `redis://127.0.0.1:${await listening(web)}` };
    },
    says: /another service may be using that port/,
  },
  {
    name: "the port of a service that hangs up",
    make: async () => {
      const rude = createTcpServer((socket) => socket.once("data", () => socket.resetAndDestroy()));
      return { url: `redis://127.0.0.1:${await listening(rude)}` };
    },
    says: /another service may be using that port/,
  },
  {
    name: "TLS on a port without it",
    make: ({ url }) => ({ url: url.replace("redis:", "rediss:") }),
    says: /that port does not use TLS: correct the port, or disable TLS$/,
  },
  {
    name: "an expired certificate",
    make: async ({ port }, _, folder) => {
      const expired = readFileSync(pem("expired.pem"));
      const ca = join(folder, "ca.pem");
      writeFileSync(ca, Buffer.concat([expired, readFileSync(pem("ca.pem"))]));
      const secure = tlsBefore(port, expired);
      const url = `rediss://127.0.0.1:${await listening(secure)}?tls.ca=${ca}&tls.servername=locks.internal`;
      const renewed = { key: readFileSync(pem("server.key")), cert: readFileSync(pem("server.pem")) };
      return { url, fix: () => secure.setSecureContext(renewed) };
    },
    says: /Renew the server's certificate$/,
  },
  {
    name: "a wrong password",
    make: async (server) => {
      const setPassword = (password: string) => () =>
        redisCall(server, "ACL", "SETUSER", "app", "on", `>${password}`, "~*", "&*", "+@all");
      await setPassword("right")();
      return { url: server.url.replace("//", "//app:wrong@"), fix: setPassword("wrong") };
    },
    says: /wrong username or password.*\. Check the username and password$/,
  },
  {
    name: "a wrong password of one new server of three",
    make: async (server, started) => {
      const others = await Promise.all([started("redis-7"), started("redis-7")]);
      await redisCall(server, "ACL", "SETUSER", "app", "on", ">right", "~*", "&*", "+@all");
      const three = (login: string): string =>
        [server.url.replace("//", `//${login}@`), ...others.map(({ url }) => url)].join();
      return { url: three("app:wrong"), correct: three("app:right") };
    },
    says: /wrong username or password.*\. Check the username and password$/,
  },
  {
    name: "a replica",
    make: async (server, started) => {
      const replica = await started("redis-7", { args: ["--replicaof", "127.0.0.1", String(server.port)] });
      return { url: replica.url };
    },
    says: /read-only replica.*\. .*one address that always leads to the primary/,
  },
  {
    name: "a server that waits for replicas",
    args: ["--min-replicas-to-write", "1"],
    make: ({ port }) => ({
      fix: () => respCall({ port, timeoutMs: 5_000 }, ["CONFIG", "SET", "min-replicas-to-write", "0"]),
    }),
    says: /Start its replicas, or lower min-replicas-to-write$/,
  },
  {
    name: "a database that the server does not have",
    make: ({ url }) => ({ url: `${url}/99` }),
    says: /it has no such database .*Create it, or correct the address$/,
  },
  {
    name: "a server of a Redis Cluster",
    args: ["--cluster-enabled", "yes"],
    make: async ({ url }, started) => ({ url: `${url}/1`, correct: (await started("redis-7")).url }),
    says: /it belongs to a Redis Cluster .*\. Use independent servers instead\. .*docs\/backends\/redis\.md/,
  },
  {
    name: "a Sentinel or a proxy, which know no scripts",
    args: ["--rename-command", "EVAL", "x", "--rename-command", "EVALSHA", "y"],
    make: async (_, started) => ({ correct: (await started("redis-7")).url }),
    says: /it does not support scripts \(ERR unknown command 'eval(sha)?'\)\)\. Connect to the server directly, /,
  },
  {
    name: "a user who may not run scripts",
    make: async (server) => {
      const allow = (commands: string) => () =>
        redisCall(server, "ACL", "SETUSER", "app", "on", ">pw", "~*", "&*", "+@all", commands);
      await allow("-@scripting")();
      return { url: server.url.replace("//", "//app:pw@"), fix: allow("+@scripting") };
    },
    says: /no permissions to run the 'eval(sha)?' command\)\)\. .*ACL SETUSER NAME \+eval \+evalsha /,
  },
  {
    name: "a full disk",
    args: ["--enable-protected-configs", "yes", "--appendonly", "no"],
    make: async (server) => {
      const gone = mkdtempSync(join(tmpdir(), "quorum-lock-disk-"));
      await redisCall(server, "SET", "a", "1");
      await redisCall(server, "CONFIG", "SET", "dir", gone);
      rmSync(gone, { recursive: true });
      await redisCall(server, "CONFIG", "SET", "save", "3600 1");
      await redisCall(server, "BGSAVE");
      await waitUntil({ what: "a failed save", timeoutMs: 10_000 }, async () =>
        String(await redisCall(server, "INFO")).includes("rdb_last_bgsave_status:err"),
      );
      return { fix: () => redisCall(server, "CONFIG", "SET", "stop-writes-on-bgsave-error", "no") };
    },
    says: /perhaps because the disk is full.*\. Free memory or disk space on the server; .*tokenRetention/,
  },
  {
    name: "a server that is out of memory",
    args: ["--maxmemory", "1"],
    make: (server) => ({ fix: () => redisCall(server, "CONFIG", "SET", "maxmemory", "0") }),
    says: /out of memory.*\. Free memory or disk space on the server; .*tokenRetention/,
  },
  {
    name: "a server that accepts connections and says nothing",
    make: async (server) => {
      await server.freeze();
      return { fix: () => server.thaw() };
    },
    says: /\. Check that the server is running and reachable, and not overloaded$/,
  },
  {
    name: "a server that is too slow for writes",
    make: async (server) => {
      await redisCall(server, "CLIENT", "PAUSE", "600000", "WRITE");
      return { fix: () => redisCall(server, "CLIENT", "UNPAUSE") };
    },
    says: /\. Check that the server is running and reachable, and not overloaded$/,
  },
  {
    name: "one server under two names",
    make: async ({ url, port }, started) => {
      const other = await started("redis-7");
      return { url: `${url},redis://localhost:${port}`, correct: `${url},${other.url}` };
    },
    says: /are the same server; every backend must be an independent server/,
    codes: [64, 1],
  },
  {
    name: "another application's data under the same keys",
    make: async (server) => {
      await initServers([server]);
      await redisCall(server, "HSET", "ql:{:job}:l", "field", "value");
      return { correct: `${server.url}?prefix=own` };
    },
    says: /\. Use a dedicated prefix or table for the locks$/,
    codes: [69, 0],
  },
];

const as = (url: string, login: string): string => url.replace(/\/\/[^@]*@/, `//${login}@`);

function onSql(
  name: "postgres" | "mariadb",
  query: (url: string, sql: string) => Promise<unknown>,
): readonly Mistake[] {
  const isPostgres = name === "postgres";
  return [
    {
      name: "a database that does not exist",
      make: ({ url }) => ({ url: url.replace(/\/\w+$/, "/nope") }),
      says: /it has no such database .*Create it, or correct the address$/,
    },
    {
      name: "a wrong user name or password",
      make: ({ url }) => ({ url: as(url, "nobody:wrong") }),
      says: /\. Check the username and password$/,
    },
    {
      name: "a server whose connections are in use",
      args: isPostgres ? [] : ["--max-user-connections=50"],
      make: async ({ url }) => {
        const limit = (n: number) => () =>
          query(
            url,
            isPostgres ? `ALTER ROLE app CONNECTION LIMIT ${n}` : `SET GLOBAL max_user_connections = ${n}`,
          );
        await query(url, isPostgres ? "CREATE ROLE app LOGIN" : "CREATE USER app@'%'");
        await query(
          url,
          isPostgres ? "GRANT CREATE ON DATABASE postgres TO app" : "GRANT ALL ON test.* TO app@'%'",
        );
        await limit(isPostgres ? 0 : -1)();
        return { url: as(url, "app"), fix: limit(50) };
      },
      says: /it has reached its connection limit.*\. If it persists, stop whatever is keeping the server busy, or raise its limits$/,
    },
    {
      name: "a read-only server",
      make: async ({ url }) => {
        const readOnly = (state: string) => async (): Promise<void> => {
          if (isPostgres) {
            await query(url, `ALTER SYSTEM SET default_transaction_read_only = ${state}`);
            await query(url, "SELECT pg_reload_conf()");
          } else await query(url, `SET GLOBAL read_only = ${state}`);
        };
        await readOnly("on")();
        return { fix: readOnly("off") };
      },
      says: /read-only.*\. .*one address that always leads to the primary/,
    },
  ];
}

const MISTAKES: Readonly<Partial<Record<ServerName, readonly Mistake[]>>> = {
  "redis-7": ON_REDIS,
  postgres: [
    ...onSql("postgres", askPostgres),
    {
      name: "a user without privileges",
      make: async ({ url }) => {
        await askPostgres(url, "CREATE ROLE app LOGIN");
        return { url: as(url, "app") };
      },
      says: /\. An administrator can run: CREATE SCHEMA .* TO app$/,
    },
    {
      name: "a restrictive policy",
      make: async ({ url }) => {
        const table = "public.quorum_lock";
        await askPostgres(
          url,
          `CREATE ROLE app LOGIN; CREATE TABLE ${table} (key bytea PRIMARY KEY, owner text, fence bigint,
            counter bigint NOT NULL, expires_at timestamptz NOT NULL, retain_until timestamptz NOT NULL, wait_queue text[]);
          GRANT ALL ON ${table} TO app; ALTER TABLE ${table} ENABLE ROW LEVEL SECURITY;
          CREATE POLICY everybody ON ${table} USING (true); CREATE POLICY tenants ON ${table} AS RESTRICTIVE USING (false)`,
        );
        return { url: as(url, "app"), fix: () => askPostgres(url, `DROP POLICY tenants ON ${table}`) };
      },
      says: /policy "tenants".*Drop that policy, or exempt the lock's user from it$/,
    },
  ],
  mariadb: onSql("mariadb", askMysql),
  zookeeper: [
    {
      name: "a chroot that is not there",
      make: ({ url }) => ({ url: `${url}/app/locks` }),
      says: /it has no such chroot .*Create it, or correct the address$/,
    },
  ],
  "mongodb-8": [
    {
      name: "the name of another replica set",
      make: ({ url }) => ({ url: `${url}/?replicaSet=other` }),
      says: /it is not in the replica set other\)\. Correct replicaSet in its address$/,
    },
    {
      name: "a wrong password",
      make: ({ url }) => ({ url: url.replace("//", "//nobody:wrong@") }),
      says: /\. Check the username and password$/,
    },
  ],
  "etcd-3.5": [
    {
      name: "a full quota",
      args: ["--quota-backend-bytes", "20000"],
      make: async (_, started) => ({ correct: (await started("etcd-3.5")).url }),
      says: /database space exceeded\)\)\. Compact and defragment it, and then run `etcdctl alarm disarm`/,
    },
    {
      name: "a server that wants TLS",
      make: async ({ port }) => ({
        url: `etcd://127.0.0.1:${await listening(tlsBefore(port, readFileSync(pem("expired.pem"))))}`,
      }),
      says: /It may require TLS, or another service may be using that port$/,
    },
    {
      name: "TLS on a port without it",
      make: ({ url }) => ({ url: url.replace("etcd:", "etcds:") }),
      says: /Perhaps that port does not use TLS: correct the port, or disable TLS$/,
    },
  ],
};

/** Most mistakes are the same on every kind of server, so two kinds are enough for CI. */
const SERVERS = (Object.keys(MISTAKES) as ServerName[]).map((name) =>
  name === "redis-7" || name === "postgres" ? name : { nightly: name },
);

await describeWithServers(SERVERS, "the remedy is in the last line", (name) => {
  test.concurrent.for(MISTAKES[name] ?? [])(
    "for $name",
    async ({ make, args = [], says, codes = [69, 1] }, { cli, started, folder }) => {
      const server = await started(name, { args });
      const { url = server.url, fix, correct = fix ? url : server.url } = await make(server, started, folder);
      const lock = (backends: string, wait: string): RunningCli =>
        cli(["run", "--key", "job", "--wait", wait, "--", "true"], {
          env: { QUORUM_LOCK_BACKENDS: backends },
        });
      const refused = lock(url, "6s");
      expect(await refused.exited).toBe(codes[0]);
      expect(refused.stderr().trimEnd().split("\n").at(-1)).toMatch(says);
      const check = cli(["check"], { env: { QUORUM_LOCK_BACKENDS: url } });
      expect(await check.exited, check.stdout()).toBe(codes[1]);
      expect(check.stdout()).toContain("\nWhat to do\n");
      await fix?.();
      await initServers(correct.split(","));
      const followed = lock(correct, "45s");
      expect([await followed.exited, followed.stderr()]).toEqual([0, ""]);
    },
  );
});
