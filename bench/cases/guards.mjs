/** Compares sequential writes with and without a guard. */
import { Redis } from "ioredis";
import mysql from "mysql2/promise";
import pg from "pg";
import { checkMysqlToken, mysqlMarksSchema } from "../../dist/lib/guard/mysql.js";
import { checkPostgresToken, postgresMarksSchema } from "../../dist/lib/guard/postgres.js";
import { redisGuard } from "../../dist/lib/guard/redis.js";
import { compare, measure } from "../measure.mjs";

const lease = { key: "account:7", token: 1_795_000_000_000_000 };

/** Each entry returns two writes: the unguarded one and the guarded one. */
const GUARDS = {
  "`redisGuard`: SET": async ({ startRedises, after }) => {
    const [{ port }] = await startRedises(1);
    const client = new Redis({ host: "127.0.0.1", port });
    after(() => client.disconnect());
    return [() => client.set("plain", "100"), () => redisGuard(client).set(lease, "guarded", "100")];
  },

  "`checkPostgresToken`: BEGIN, UPDATE, COMMIT": async ({ startServer, after }) => {
    const client = new pg.Client({ connectionString: (await startServer("postgres")).url });
    await client.connect();
    after(() => client.end());
    return transactions(client, {
      schema: postgresMarksSchema(),
      guard: () => checkPostgresToken(client, lease),
    });
  },

  "`checkMysqlToken` on MariaDB: BEGIN, UPDATE, COMMIT": async ({ startServer, after }) => {
    const connection = await mysql.createConnection((await startServer("mariadb")).url);
    after(() => connection.end());
    return transactions(connection, {
      schema: mysqlMarksSchema(),
      guard: () => checkMysqlToken(connection, lease, { table: "test.quorum_lock_marks" }),
    });
  },
};

async function transactions(client, { schema, guard }) {
  await client.query(schema);
  await client.query("CREATE TABLE data (id int PRIMARY KEY, n bigint)");
  await client.query("INSERT INTO data VALUES (1, 0)");
  const write = async (check) => {
    await client.query("BEGIN");
    await check?.();
    await client.query("UPDATE data SET n = n + 1 WHERE id = 1");
    await client.query("COMMIT");
  };
  return [() => write(), () => write(guard)];
}

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function guards(tools) {
  const rows = [];
  for (const [name, open] of Object.entries(GUARDS)) {
    const [plain, guarded] = await open(tools);
    const turnOf = (write) => () => measure(write, { ms: tools.quick ? 50 : 200 });
    const turns = { plain: turnOf(plain), guarded: turnOf(guarded) };
    const seen = await compare(turns, { rounds: tools.quick ? 1 : 11 });
    rows.push([
      name,
      seen.summary("plain", "p50"),
      seen.summary("guarded", "p50"),
      seen.ratio("guarded", "plain", "p50"),
    ]);
  }
  return { columns: ["guard and write", "unguarded, µs", "guarded, µs", "ratio"], rows };
}
