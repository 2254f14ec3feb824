// Uses a locker, and must end by itself after the locker and its own clients are closed.
import { Redis } from "ioredis";
import { redis } from "../../../../dist/backends/redis.js";
import { createLocker } from "../../../../dist/index.js";

const [, , how, ...ports] = process.argv;
const clients = ports.map((port) => {
  const client = new Redis({ host: "127.0.0.1", port: Number(port) });
  client.on("error", () => undefined);
  return client;
});
const waitMs = how === "unreachable" ? 300 : 5_000;
const locker = createLocker({ backends: clients.map((client) => redis(client)), ttlMs: 2_000, waitMs });
try {
  await locker.withLock("k", async (lease) => console.log(lease.token > 0n ? "token, closed" : "no token"));
} catch (error) {
  console.log(`${error.code}, closed`);
}
await locker.close();
for (const client of clients) client.disconnect();
