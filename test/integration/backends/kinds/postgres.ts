/** PostgreSQL, also behind a PgBouncer. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import pg from "pg";
import { postgres } from "../../../../src/backends/postgres.js";
import { startPostgres } from "../../../support/servers/start-sql.js";
import { startPgbouncer } from "../../../support/servers/start-pgbouncer.js";
import { PASSWORDS, type After, type Running, type Store } from "../every/store.js";
import {
  alias,
  LOGIN_TRIALS,
  NAME_TRIALS,
  other,
  same,
  TLS_TRIALS,
  type OptionTable,
} from "../every/option-table.js";

/** Each case has connections of its own. */
const MANY_CONNECTIONS = ["-c", "max_connections=200"];
const ADMIN = { host: "127.0.0.1", user: "postgres", database: "postgres" };

async function query({ port }: Pick<Running, "port">, text: string, values: unknown[] = []) {
  const client = new pg.Client({ ...ADMIN, port });
  await client.connect();
  return client.query<Record<string, unknown>>(text, values).finally(() => client.end());
}

async function login({ port, dir }: Running, after: After): ReturnType<NonNullable<Store["login"]>> {
  let [password = ""] = PASSWORDS;
  const where = { ...ADMIN, port, user: "locks" };
  const withText = new pg.Pool({ ...where, password });
  const withFunction = new pg.Pool({ ...where, password: () => password });
  const single = new pg.Client({ ...where, password: async () => password });
  const admin = new pg.Client({ ...where, user: "postgres" });
  single.on("error", () => undefined);
  // Not awaited, since in older versions of pg `end()` never resolves after a lost connection.
  for (const each of [withText, withFunction, single, admin]) after(() => void each.end());
  await admin.connect();
  await admin.query(`CREATE ROLE locks LOGIN SUPERUSER PASSWORD '${password}'`);
  const rules = "host all locks all scram-sha-256\nhost all all all trust\n";
  await writeFile(join(dir, "data", "pg_hba.conf"), rules);
  await admin.query("SELECT pg_reload_conf()");
  const backends = [withText, withFunction, single].map((each) => postgres(each));
  // pg now replaces the function by the first password.
  await single.connect();
  return {
    backends,
    url: `postgres://locks@127.0.0.1:${port}/postgres`,
    async accept(accepted) {
      await admin.query(`ALTER ROLE locks PASSWORD '${accepted}'`);
      await admin.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'locks'");
    },
    use(next) {
      password = next;
      withText.options.password = next;
    },
  };
}

const direct: Store = {
  server: "postgres",
  sharesRequests: true,
  args: MANY_CONNECTIONS,
  atOnce: 5,
  comparesOrigin: true,
  connect({ host, port, place, connectTimeoutMs }, after) {
    const pool = new pg.Pool({ ...ADMIN, host, port, connectionTimeoutMillis: connectTimeoutMs });
    pool.on("error", () => undefined);
    after(() => pool.end());
    return postgres(pool, { table: place });
  },
  fromUrl(connectionString, after) {
    const pool = new pg.Pool({ connectionString });
    after(() => pool.end());
    return postgres(pool);
  },
  urlEndings: ["", "?schema=app", "?options=-c%20search_path%3Dapp"],
  wipe: (server, place) => query(server, `DROP TABLE IF EXISTS quorum_lock."${place}"`),
  login,
  example: {
    packages: ["pg"],
    addresses: /postgres:\/\/app@127\.0\.0\.1:5432\/app/g,
    servers: 1,
    addressOf: ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`,
    async leastRights(server, statement) {
      await query(server, `CREATE ROLE app LOGIN; ${statement}`);
      return `postgres://app@127.0.0.1:${server.port}/postgres`;
    },
  },
};

async function startBehindPooler(): Promise<Running> {
  const server = await startPostgres({ args: MANY_CONNECTIONS });
  const pooler = await startPgbouncer(server.port, { poolSize: 20 });
  return {
    port: Number(new URL(pooler.url).port),
    url: pooler.url,
    dir: server.dir,
    keepsData: true,
    restart: (memory) => server.restart(memory),
    async stop() {
      await pooler.stop();
      await server.stop();
    },
  };
}

export const stores: readonly Store[] = [
  { ...direct, runs: "day" },
  { ...direct, server: "postgres-18", lists: ["conformance", "faults"], only: "the server" },
  {
    ...direct,
    variant: "through PgBouncer",
    server: "pgbouncer",
    start: startBehindPooler,
    wakes: false,
    lists: ["conformance"],
  },
];

export const optionTable: OptionTable = {
  adapter: postgres,
  trials: {
    ...NAME_TRIALS,
    ...LOGIN_TRIALS,
    ...TLS_TRIALS,
    table: [
      same("table=public.quorum_lock"),
      same("table=quorum_lock.quorum_lock"),
      other("table=locks"),
      other("table=QUORUM_LOCK"),
      other("table=app.quorum_lock"),
    ],
    database: [
      other(async (server) => {
        await query(server, "CREATE DATABASE orders");
        return server.url.replace(/postgres$/, "orders");
      }),
    ],
    socket: [
      alias(({ dir, port }, after) => {
        const pool = new pg.Pool({ ...ADMIN, host: dir, port });
        after(() => pool.end());
        return postgres(pool);
      }),
    ],
    maxConnections: [same("maxConnections=2")],
    losslessFailover: [same("losslessFailover=true")],
    "pg client": [
      same(({ port }, after) => {
        const pool = new pg.Pool({ ...ADMIN, port, options: "-c search_path=app" });
        after(() => pool.end());
        return postgres(pool);
      }),
    ],
  },
};
