// A process that holds locks of every kind until it is killed: `node holding.mjs PREFIX URL...`.
import { loadConfig } from "../../../../dist/config/index.js";
import { createLocker } from "../../../../dist/index.js";

const [prefix, ...backends] = process.argv.slice(2);
const config = await loadConfig({ file: false, env: {}, backends });
const locker = createLocker({ ...config.options, ttlMs: 4_000 });

/** Resolves when the job has started. The job never finishes. */
function started(call) {
  return new Promise((resolve, reject) => {
    call(() => new Promise(() => resolve())).catch(reject);
  });
}

await Promise.all([
  locker.acquire([`${prefix}a`, `${prefix}b`], { keepAlive: true }),
  locker.semaphore(`${prefix}s`, { permits: 1 }).acquire({ keepAlive: true }),
  started((job) => locker.runAsLeader(`${prefix}l`, {}, job)),
  started((job) => locker.readWriteLock(`${prefix}rw`).withRead(job)),
]);
console.log("held");
setInterval(() => undefined, 60_000);
