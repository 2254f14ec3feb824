import type { Lease } from "quorum-lock";
import { checkPostgresToken } from "quorum-lock/guard/postgres";
import type { Sequelize } from "sequelize";

export async function setBalance(sequelize: Sequelize, lease: Lease, id: number, balance: number) {
  await sequelize.transaction(async (transaction) => {
    await sequelize.query("SET LOCAL idle_in_transaction_session_timeout = '10s'", { transaction });
    await checkPostgresToken({ query: (sql) => sequelize.query(sql, { transaction }) }, lease);
    await sequelize.query("UPDATE accounts SET balance = $1 WHERE id = $2", {
      bind: [balance, id],
      transaction,
    });
  });
}
