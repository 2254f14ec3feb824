import { Etcd3 } from "etcd3";
import { createLocker } from "quorum-lock";
import { etcd } from "quorum-lock/etcd";

const client = new Etcd3({ hosts: ["http://127.0.0.1:2379"] }); // list every member
const locker = createLocker({ backends: [etcd(client)] });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
client.close();
