import { Mongoose } from "mongoose";
import { expect, test, vi } from "vitest";
import { mongodbGuard } from "../../../src/guard/mongodb.js";
import { describeMongodbGuard } from "./mongodb.cases.js";

await describeMongodbGuard("9", async () => Mongoose);

test("the end of a transaction is noticed even if the session keeps its object for it", async () => {
  const findOneAndUpdate = async () => ({ value: { _id: "7", fence: 1 } });
  const accounts = { findOneAndUpdate, findOne: vi.fn(), updateOne: vi.fn() };
  const session = { inTransaction: () => true, transaction: {} };
  const account = await mongodbGuard(accounts).findOne({ key: "7", token: 1 }, { _id: "7" }, { session });

  session.inTransaction = () => false;
  await expect(account?.update({ $set: { balance: 1 } })).rejects.toThrow(/has ended/);
});
