import type { Locker } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

const ADD = "UPDATE accounts SET balance = balance + $1 WHERE id = $2 AND balance + $1 >= 0";

export function transfer(locker: Locker, db: PostgresGuard, from: number, to: number, amount: number) {
  return locker.withLock([`account:${from}`, `account:${to}`], (lease) =>
    db.transaction(lease, async (tx) => {
      const debit = await tx.query(ADD, [-amount, from]);
      const credit = await tx.query(ADD, [amount, to]);
      if (!debit.rowCount || !credit.rowCount) throw new Error("unknown account or insufficient funds");
    }),
  );
}
