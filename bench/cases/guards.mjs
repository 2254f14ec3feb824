/** Compares sequential writes with and without a guard, timed by benchmark.js. */
import { Redis } from "ioredis";
import mysql from "mysql2/promise";
import pg from "pg";
import { checkMysqlToken, mysqlMarksSchema } from "../../dist/lib/guard/mysql.js";
import { checkPostgresToken, postgresGuard, postgresMarksSchema } from "../../dist/lib/guard/postgres.js";
import { redisGuard } from "../../dist/lib/guard/redis.js";
import { compare } from "../measure.mjs";
import { repeat } from "../repeat.mjs";

const UPDATE = "UPDATE data SET n = n + 1 WHERE id = 1";
const ROUNDS = 7;
const lease = { key: "account:7", token: 1_795_000_000_000_000 };

/** Each entry returns two writes: the unguarded one and the guarded one. */
const GUARDS = {
  "`redisGuard`: SET": async ({ startRedises, after }) => {
    const [{ port }] = await startRedises(1);
    const client = new Redis({ host: "127.0.0.1", port });
    after(() => client.disconnect());
    const guard = redisGuard(client);
    return [() => client.set("plain", "100"), () => guard.set(lease, "guarded", "100")];
  },

  "`postgresGuard`: one UPDATE": async ({ startServer, after }) => {
    const pool = new pg.Pool({ connectionString: (await startServer("postgres")).url });
    after(() => pool.end());
    const db = postgresGuard(pool);
    await createTables(pool, postgresMarksSchema());
    return [() => pool.query(UPDATE), () => db.query(lease, UPDATE)];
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

async function createTables(client, schema) {
  await client.query(schema);
  await client.query("CREATE TABLE data (id int PRIMARY KEY, n bigint)");
  await client.query("INSERT INTO data VALUES (1, 0)");
}

async function transactions(client, { schema, guard }) {
  await createTables(client, schema);
  const write = async (check) => {
    await client.query("BEGIN");
    await check?.();
    await client.query(UPDATE);
    await client.query("COMMIT");
  };
  return [() => write(), () => write(guard)];
}

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export function guards(tools) {
  return measureGuards(Object.keys(GUARDS), tools);
}

/** The part of {@link guards} for a run without arguments, which only has the servers of `npm test`. */
export function guardsWithoutMysql(tools) {
  return measureGuards(
    Object.keys(GUARDS).filter((name) => !name.includes("MariaDB")),
    tools,
  );
}

async function measureGuards(names, tools) {
  const rows = [];
  for (const name of names) rows.push([name, ...(await tools.scope(() => measureGuard(name, tools)))]);
  return { columns: ["guard and write", "unguarded, µs", "guarded, µs", "ratio"], rows };
}

async function measureGuard(name, tools) {
  const [plain, guarded] = await GUARDS[name](tools);
  const turnOf = (write) => async () => ({ us: await repeat(write, { samples: 1, sampleMs: 100 }) });
  const turns = { plain: turnOf(plain), guarded: turnOf(guarded) };
  const { summary, ratio } = await compare(turns, { rounds: tools.quick ? 1 : ROUNDS });
  return [summary("plain", "us"), summary("guarded", "us"), ratio("guarded", "plain", "us")];
}
