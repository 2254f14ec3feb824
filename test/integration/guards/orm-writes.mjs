/**
 * Writes to the account 7 through a driver or an ORM, as the examples of examples/fencing/ do, and
 * prints how each write ended. Runs in a project that has the examples and the ORMs:
 * `node orm-writes.mjs knex postgres://…`.
 *
 * A third argument is a statement that sets an idle timeout of one second. One transaction then pauses for
 * longer than that. On MySQL and MariaDB, the last results tell whether the check leaves a snapshot behind,
 * and how late and parallel checks end on connections that the pool reuses.
 */
import { setTimeout as sleep } from "node:timers/promises";

const [orm, url, setIdleTimeout] = process.argv.slice(2);
const isPostgres = url.startsWith("postgres");

/**
 * Each returns the client for the example, a function that runs a statement outside of a transaction, and one
 * that runs a transaction.
 */
const OPENED = {
  async mysql() {
    const { createPool } = await import("mysql2/promise");
    const db = createPool(url);
    return [db, (text) => db.query(text), async (work) => byHand(await db.getConnection(), work)];
  },
  async knex() {
    const { default: knex } = await import("knex");
    const db = knex({ client: isPostgres ? "pg" : "mysql2", connection: url });
    return [db, (text) => db.raw(text), (work) => db.transaction((trx) => work((text) => trx.raw(text)))];
  },
  async drizzle() {
    const { drizzle } = await import(isPostgres ? "drizzle-orm/node-postgres" : "drizzle-orm/mysql2");
    const db = drizzle(url);
    if (isPostgres) addListeners(db.$client);
    return [
      db,
      (text) => db.execute(text),
      (work) => db.transaction((tx) => work((text) => tx.execute(text))),
    ];
  },
  async sequelize() {
    const { Sequelize } = await import("sequelize");
    const db = new Sequelize(url, { logging: false });
    return [
      db,
      (text) => db.query(text),
      (work) => db.transaction((transaction) => work((text) => db.query(text, { transaction }))),
    ];
  },
  async typeorm() {
    const { DataSource } = await import("typeorm");
    const db = await new DataSource({ type: isPostgres ? "postgres" : "mysql", url }).initialize();
    return [
      db,
      (text) => db.query(text),
      (work) => db.transaction((manager) => work((text) => manager.query(text))),
    ];
  },
  async kysely() {
    const { CompiledQuery, Kysely, MysqlDialect, PostgresDialect } = await import("kysely");
    const { default: pg } = await import("pg");
    const { createPool } = await import("mysql2");
    const pool = isPostgres ? new pg.Pool({ connectionString: url }) : createPool(url);
    if (isPostgres) addListeners(pool);
    const db = new Kysely({ dialect: new (isPostgres ? PostgresDialect : MysqlDialect)({ pool }) });
    const queryOn = (on) => (text) => on.executeQuery(CompiledQuery.raw(text));
    return [db, queryOn(db), (work) => db.transaction().execute((trx) => work(queryOn(trx)))];
  },
  async prisma() {
    const db = isPostgres ? await prismaOnPostgres() : (await import("./prisma-mysql.js")).connect(url);
    return [
      db,
      (text) => db.$queryRawUnsafe(text),
      (work) => db.$transaction((tx) => work((text) => tx.$queryRawUnsafe(text))),
    ];
  },
};

async function prismaOnPostgres() {
  const { PrismaClient } = await import("./generated/prisma/client.js");
  const { PrismaPg } = await import("@prisma/adapter-pg");
  return new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
}

function addListeners(pool) {
  pool.on("error", console.error);
  pool.on("connect", (client) => client.on("error", console.error));
}

async function byHand(client, work) {
  try {
    await client.query("BEGIN");
    await work((text) => client.query(text));
    await client.query("COMMIT");
  } catch (error) {
    // The idle timeout may have closed the connection.
    await client.query("ROLLBACK").catch(() => undefined);
    throw error;
  } finally {
    client.release();
  }
}

const guards = await import(`quorum-lock/guard/${isPostgres ? "postgres" : "mysql"}`);
const options = isPostgres ? {} : { table: `test_${orm}.quorum_lock_marks` };
const guard = (tx, lease) => (guards.checkPostgresToken ?? guards.checkMysqlToken)(tx, lease, options);
const schema = guards.postgresMarksSchema ?? guards.mysqlMarksSchema;

const [db, query, transaction] = await OPENED[orm]();
await query(schema(options));
await query("CREATE TABLE accounts (id INT PRIMARY KEY, balance INT)");
await query("INSERT INTO accounts VALUES (7, 0)");
if (isPostgres) {
  // An example can only write if its transaction has an idle timeout.
  const hasTimeout = "current_setting('idle_in_transaction_session_timeout') = '10s'";
  await query(`ALTER TABLE accounts ADD CHECK (balance = 0 OR ${hasTimeout})`);
}

const setBalance =
  isPostgres || orm === "mysql" || orm === "prisma" ? await openExample() : setBalanceOnMysql;

async function openExample() {
  const example = await import(orm === "prisma" && !isPostgres ? "./prisma-mysql.js" : `./${orm}.js`);
  if (orm === "mysql") return example.setBalance.bind(undefined, guards.mysqlGuard(db, options));
  if (orm !== "drizzle" && orm !== "kysely") return example.setBalance.bind(undefined, db);

  const { default: pg } = await import("pg");
  return example.setBalance.bind(undefined, guards.postgresGuard(new pg.Pool({ connectionString: url })));
}

/** The other ORMs' examples are written for PostgreSQL. */
function setBalanceOnMysql(lease, id, balance) {
  return transaction(async (run) => {
    await guard({ query: run }, lease);
    await run(`UPDATE accounts SET balance = ${balance} WHERE id = ${id}`);
  });
}

const outcome = (work) =>
  work.then(
    () => "written",
    (error) => `${error.code} ${error.highest ?? ""}`.trim(),
  );
const lease = (token) => ({ key: "account:7", token });
const ends = [
  await outcome(setBalance(lease(20), 7, 200)),
  await outcome(setBalance(lease(10), 7, 100)),
  await outcome(setBalance(lease(20), 7, 201)),
  await outcome(guard({ query }, lease(30))),
];
if (setIdleTimeout !== undefined) {
  const paused = transaction(async (run) => {
    await run(setIdleTimeout);
    await guard({ query: run }, lease(20));
    await sleep(2_500);
    await run("UPDATE accounts SET balance = 0");
  });
  ends.push(
    await paused.then(
      () => "written",
      () => "failed",
    ),
  );
}
ends.push(`is ${await balanceOn(query)}`);
if (!isPostgres) {
  await transaction(async (run) => {
    await guard({ query: run }, lease(30));
    await query("UPDATE accounts SET balance = 777");
    ends.push((await balanceOn(run)) === 777 ? "no snapshot" : "has a snapshot");
  });

  const lateEnds = new Set();
  // Late checks get a key each, because first uses of one key can deadlock when one of them rolls back.
  const depositTenTimes = async (ownKey) => {
    for (let i = 0; i < 10; i++) {
      lateEnds.add(await outcome(transaction((run) => balanceOn(run).then(() => deposit(run, ownKey)))));
      await transaction((run) => deposit(run, "account:7"));
    }
  };
  await Promise.all(["a", "b", "c"].map(depositTenTimes));
  ends.push(`late: ${[...lateEnds].join()}`, `is ${await balanceOn(query)}`);
}

async function balanceOn(run) {
  const rows = JSON.stringify(await run("SELECT CONCAT('is ', balance) AS b FROM accounts"));
  return Number(/is (\d+)/.exec(rows)?.[1]);
}

async function deposit(run, key) {
  await guard({ query: run }, { key, token: 30 });
  await run(`UPDATE accounts SET balance = ${(await balanceOn(run)) + 1}`);
}

// An open pool would keep the process alive.
process.stdout.write(`${JSON.stringify(ends)}\n`, () => process.exit());
