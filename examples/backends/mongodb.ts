import { MongoClient } from "mongodb";
import { createLocker } from "quorum-lock";
import { mongodb } from "quorum-lock/mongodb";

const client = new MongoClient("mongodb://db.internal:27017");
const locker = createLocker({ backends: [mongodb(client)] });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
await client.close();
