import { Redis } from "ioredis";
import { createLocker } from "quorum-lock";
import { redis } from "quorum-lock/redis";

const urls = ["redis://127.0.0.1:6379", "redis://127.0.0.1:6380", "redis://127.0.0.1:6381"];
const clients = urls.map((url) => new Redis(url));
const locker = createLocker({ backends: clients.map((client) => redis(client)) });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
for (const client of clients) client.disconnect();
