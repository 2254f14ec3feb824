import type { ClientSession } from "mongodb";
import type { Locker } from "quorum-lock";
import type { MongodbGuard } from "quorum-lock/guard/mongodb";

type Bank = { accounts: MongodbGuard<{ balance: number }>; session: ClientSession };

export function transfer(
  locker: Locker,
  { accounts, session }: Bank,
  from: number,
  to: number,
  amount: number,
) {
  const [fromKey, toKey] = [`account:${from}`, `account:${to}`];
  return locker.withLock([fromKey, toKey], (lease) =>
    session.withTransaction(async () => {
      // lockKey says which of the lease's keys protects the document.
      const payer = await accounts.findOne(lease, { _id: from }, { lockKey: fromKey, session });
      const payee = await accounts.findOne(lease, { _id: to }, { lockKey: toKey, session });
      if (!payer || !payee || !(amount > 0) || payer.document.balance < amount) throw new Error("declined");
      await payer.update({ $inc: { balance: -amount } });
      await payee.update({ $inc: { balance: amount } });
    }),
  );
}
