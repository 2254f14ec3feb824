import { model, Schema } from "mongoose";
import type { Lease } from "quorum-lock";
import { mongodbGuard } from "quorum-lock/guard/mongodb";

const schema = new Schema({ _id: Number, balance: { type: Number, required: true }, fence: Number });
const accounts = mongodbGuard(model("Account", schema));

export async function deposit(lease: Lease, id: number, amount: number) {
  const account = await accounts.findOne(lease, { _id: id });
  if (account === null) throw new Error("unknown account");
  await account.update({ $set: { balance: account.document.balance + amount } }, { runValidators: true });
}
