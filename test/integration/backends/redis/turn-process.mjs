// Ends or extends a lease in a process that is batching, and then stops without another turn of the event
// loop.
import { Redis } from "ioredis";
import { createLocker } from "quorum-lock";
import { redis } from "quorum-lock/redis";

const [port, action] = process.argv.slice(2);
const locker = createLocker({ backends: [redis(new Redis(Number(port), "127.0.0.1"))] });
await locker.withLock("warm-up", () => undefined);
const leases = await Promise.all(
  ["a", "b", "c", "d", "e"].map((key) => locker.acquire(key, { ttlMs: 20_000, keepAlive: false })),
);

if (action === "exit") {
  for (const lease of leases) void lease.release();
  process.exit(0);
}
void (action === "extend" ? leases[0].extend({ ttlMs: 30_000 }) : leases[0].release());
// To the server, this is the same as an event loop that stays blocked.
process.kill(process.pid, "SIGKILL");
