import type { Collection } from "mongodb";
import type { Lease } from "quorum-lock";
import { mongodbGuard } from "quorum-lock/guard/mongodb";

type Account = { _id: number; balance: number };

export async function deposit(accounts: Collection<Account>, lease: Lease, id: number, amount: number) {
  const account = await mongodbGuard(accounts).findOne(lease, { _id: id });
  if (account === null) throw new Error("unknown account");
  await account.update({ $set: { balance: account.document.balance + amount } });
}
