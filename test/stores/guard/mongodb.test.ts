import { Mongoose } from "mongoose";
import { describeMongodbGuard } from "./mongodb.cases.ts";

await describeMongodbGuard("9", async () => Mongoose);
