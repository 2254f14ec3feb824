import { createClient } from "node-zookeeper-client";
import { createLocker } from "quorum-lock";
import { zookeeper } from "quorum-lock/zookeeper";

const client = createClient("zk.internal:2181"); // list every server, separated by commas
const locker = createLocker({ backends: [zookeeper(client)] });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
