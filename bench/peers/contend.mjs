/**
 * One of two processes that compete for a lock until each has held it three times. Prints how many of its
 * jobs overlapped with the other process's.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const PROCESSES = 2;
const TURNS = 3;
/** How the libraries say that the lock is held. All other errors end the process. */
const HELD = new Set([
  "ExecutionError",
  "LockError",
  "LockAcquisitionError",
  "EtcdLockFailedError",
  "LockHeldError",
]);

/** `redis` keeps the score under keys that begin with `phase`. */
export async function contend({ redis, phase, withLock }) {
  const name = randomUUID();
  const turns = `${phase}:turns`;
  // The first lock on new servers is slow.
  await withLock(`${phase}:${name}`, () => redis.hset(turns, name, 0));
  const isOver = async () => {
    const all = await redis.hvals(turns);
    return all.length === PROCESSES && all.every((each) => Number(each) >= TURNS);
  };
  while ((await redis.hlen(turns)) < PROCESSES) await sleep(5);

  let overlaps = 0;
  const job = async () => {
    let inside = await redis.incr(`${phase}:inside`);
    // Long enough for the other process to enter, if the lock allows it.
    for (let i = 0; i < 30 && inside === 1; i++) {
      await sleep(10);
      inside = Number(await redis.get(`${phase}:inside`));
    }
    if (inside > 1) overlaps++;
    await redis.decr(`${phase}:inside`);
    await redis.hincrby(turns, name, 1);
  };
  while (!(await isOver())) {
    try {
      await withLock(`${phase}:job`, job);
    } catch (error) {
      if (!HELD.has(error.name) && !HELD.has(error.constructor.name)) throw error;
    }
    await sleep(Math.random() * 100);
  }
  console.log(overlaps);
  process.exit();
}
