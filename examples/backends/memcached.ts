import { Client } from "memjs";
import { createLocker } from "quorum-lock";
import { memcached } from "quorum-lock/memcached";

const servers = ["127.0.0.1:11211", "127.0.0.1:11212", "127.0.0.1:11213"];
const locker = createLocker({ backends: servers.map((server) => memcached(Client.create(server))) });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
