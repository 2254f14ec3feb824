// Ends jobs just when the renewal worker extends their locks. Its argument is the port of a Redis; it prints
// whether the thread has extended any, and how many are left.
import { Redis } from "ioredis";
import { redis } from "../../../dist/backends/redis.js";
import { createLocker } from "../../../dist/index.js";

const JOBS = 250;
const client = new Redis({ port: Number(process.argv[2]) });
const locker = createLocker({ backends: [redis(client)] });
let hasExtended = false;
let left = 0;
locker.on("warning", ({ code }) => (hasExtended ||= code === "EVENT_LOOP_BLOCKED"));

for (let round = 0; round < 12; round++) {
  let began = 0;
  let end;
  const ends = new Promise((resolve) => (end = resolve));
  // The thread begins to extend them after 1 to 1.25 s.
  const block = () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_000 + Math.random() * 400);
    end();
  };
  const job = () => {
    if (++began === JOBS) setImmediate(block);
    return ends;
  };
  await Promise.all(Array.from({ length: JOBS }, (_, i) => locker.withLock(`race ${round} ${i}`, job)));
  // A late extension arrives within this time.
  await new Promise((resolve) => setTimeout(resolve, 100));
  left += (await client.keys("*race*:l")).length;
}
await locker.close();
console.log(JSON.stringify({ hasExtended, left }));
process.exit();
