/**
 * The part of a generated Prisma client that the example of docs/locking/fencing.md uses, with errors of the shape that
 * Prisma 7 throws with `@prisma/adapter-pg`. Prisma itself is too large to be installed for a test.
 */
import pg from "pg";

export class PrismaClient {
  #pool;
  constructor(url) {
    this.#pool = new pg.Pool({ connectionString: url });
  }

  $queryRawUnsafe(text) {
    return ask(this.#pool, text);
  }

  async $transaction(work) {
    const client = await this.#pool.connect();
    const tx = {
      $queryRawUnsafe: (text) => ask(client, text),
      accounts: {
        update: ({ where, data }) =>
          client.query("UPDATE accounts SET balance = $1 WHERE id = $2", [data.balance, where.id]),
      },
    };
    try {
      await client.query("BEGIN");
      const result = await work(tx);
      await client.query("COMMIT");
      return result;
    } catch (error) {
      await client.query("ROLLBACK");
      throw error;
    } finally {
      client.release();
    }
  }
}

async function ask(client, text) {
  try {
    return (await client.query(text)).rows;
  } catch (error) {
    const message = `Raw query failed. Code: \`${error.code}\`. Message: \`${error.message}\``;
    const cause = { originalCode: error.code, originalMessage: error.message, kind: "postgres" };
    const meta = { driverAdapterError: { name: "DriverAdapterError", cause } };
    throw Object.assign(new Error(message), { code: "P2010", meta });
  }
}
