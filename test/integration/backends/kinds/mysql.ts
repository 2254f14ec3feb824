/** MySQL and MariaDB through mysql2. */
import mysql2, { type Pool } from "mysql2/promise";
import { mysql } from "../../../../src/backends/mysql.js";
import { PASSWORDS, type Running, type Store } from "../every/store.js";
import {
  alias,
  LOGIN_TRIALS,
  NAME_TRIALS,
  other,
  refused,
  same,
  TLS_TRIALS,
  type OptionTable,
} from "../every/option-table.js";

const ADMIN = { host: "127.0.0.1", user: "test", database: "test" };

async function query({ port }: Running, ...texts: readonly string[]): Promise<void> {
  const connection = await mysql2.createConnection({ ...ADMIN, port });
  for (const text of texts) await connection.query(text);
  await connection.end();
}

const mysql8: Store = {
  server: "mysql-8.4",
  // It wakes no waiters.
  lists: ["conformance", "faults", "recipes", "example", "deployment"],
  sharesRequests: true,
  comparesOrigin: true,
  atOnce: 5,
  closesAtOnce: false,
  connect({ host, port, place, connectTimeoutMs }, after) {
    const pool = mysql2.createPool({ ...ADMIN, host, port, connectTimeout: connectTimeoutMs ?? 0 });
    after(() => pool.end());
    return mysql(pool, { table: place });
  },
  fromUrl(url, after) {
    const pool = mysql2.createPool(url);
    after(() => pool.end());
    return mysql(pool);
  },
  wipe: (server, place) => query(server, `DROP TABLE IF EXISTS \`${place}\``),
  async login({ port }, after) {
    let [password = ""] = PASSWORDS;
    const where = { ...ADMIN, port, user: "locks", allowPublicKeyRetrieval: true };
    const withText = mysql2.createPool({ ...where, password });
    const withGetter = mysql2.createPool({ ...where, password });
    const admin = mysql2.createPool({ ...where, user: "test" });
    for (const each of [withText, withGetter, admin]) after(() => each.end());
    const configOf = (each: Pool): object => Reflect.get(each.pool.config, "connectionConfig") as object;
    Object.defineProperty(configOf(withGetter), "password", { get: () => password });
    await admin.query(`CREATE USER locks IDENTIFIED BY '${password}'`);
    await admin.query("GRANT ALL ON test.* TO locks");
    return {
      backends: [withText, withGetter].map((each) => mysql(each)),
      url: `mysql://locks@127.0.0.1:${port}/test?allowPublicKeyRetrieval=true`,
      async accept(accepted) {
        await admin.query(`ALTER USER locks IDENTIFIED BY '${accepted}'`);
        const sql = "SELECT id FROM information_schema.PROCESSLIST WHERE user = 'locks'";
        const [ids] = await admin.query({ sql, rowsAsArray: true });
        // A connection may have ended by itself meanwhile.
        for (const id of (ids as unknown[]).flat()) await admin.query("KILL ?", [id]).catch(() => undefined);
      },
      use(next) {
        password = next;
        Object.assign(configOf(withText), { password });
      },
    };
  },
  example: {
    packages: ["mysql2"],
    addresses: /mysql:\/\/app@127\.0\.0\.1:3306\/app/g,
    servers: 1,
    addressOf: ({ port }) => `mysql://test@127.0.0.1:${port}/test`,
    async leastRights(server, statement) {
      await query(server, "CREATE USER app", statement.replace("app.quorum_lock", "test.quorum_lock"));
      return `mysql://app@127.0.0.1:${server.port}/test`;
    },
  },
};

export const stores: readonly Store[] = [
  { ...mysql8, runs: "conformance by day" },
  { ...mysql8, server: "mariadb" },
  { ...mysql8, server: "mariadb-11.8", lists: ["conformance", "faults"] },
  { ...mysql8, server: "mysql-9", lists: ["conformance", "faults"] },
];

export const optionTable: OptionTable = {
  adapter: mysql,
  trials: {
    ...NAME_TRIALS,
    ...LOGIN_TRIALS,
    ...TLS_TRIALS,
    table: [same("table=test.quorum_lock"), other("table=locks")],
    database: [
      refused(async (server) => {
        await query(server, "CREATE DATABASE orders");
        return server.url.replace(/test$/, "orders");
      }),
      other(({ url }) => `${url.replace(/test$/, "mysql")}?table=billing.quorum_lock`),
      same(({ url }) => `${url.replace(/test$/, "mysql")}?table=test.quorum_lock`),
    ],
    socket: [alias(({ dir }) => `mysql://test@/test?socket=${dir}/socket`)],
    maxConnections: [same("maxConnections=2")],
  },
};
